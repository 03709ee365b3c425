// Package site tells the requests that a page of another site makes a browser send from those of a
// node's own clients. The console and the etcd port refuse them.
package site
