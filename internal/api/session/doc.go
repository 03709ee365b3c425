// Package session carries the identity of an exactly-once write, its session and sequence number,
// through the layers that send it. It uses a context, because the layers in between (a store's
// methods, the client's attempts, the server's handlers) don't need to know about it.
package session
