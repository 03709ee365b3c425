// Package etcd serves a store to etcd's clients: the v3 API over gRPC, and as JSON on the same port.
//
//	store, err := kv.Open(kv.Options{Dir: dir, Frontends: []kv.Frontend{
//		etcd.Frontend(etcd.PortOptions{Address: ":2379"}),
//	}})
//
// Most programs need only [Frontend]. [New] creates a [Server] that the caller runs and closes.
//
// The keys are those of the store. A revision here is one more than the store's, as etcd's begin at
// 1. docs/etcd.md lists what is supported of each method. The package links gRPC, so it is a module of
// its own.
package etcd
