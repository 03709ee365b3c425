// Package ours implements load.System for LedgerKV, with its in-memory and on-disk engines, in
// every shape.
//
// A member is a node with its groups and, for remote clients, its client port. A cluster consists
// of members that run in this process or in child processes.
package ours
