// Package errcode finds the rpc.Code for an error of a store, a group or a log. The table in
// package rpc then says how clients, the etcd port and metrics report it. The two are separate
// because clients must not link a node.
package errcode
