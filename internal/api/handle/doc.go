// Package handle implements the DB that kv.Host.DB and client.Client.DB return.
//
// A [Handle] is only a name until it has reached a store. The handles of one store share a route, which the [Registry]
// of their host or client keeps. The route tries this node's replica, if there is one, and then the other nodes. It
// also owns the sessions of the writes, so that a write that began on one path can be resent on the other.
//
// The reasons are in docs/internals/adr/0022-handles.md.
package handle
