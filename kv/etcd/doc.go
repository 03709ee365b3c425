// Package etcd serves a store to etcd's clients. It provides etcd's v3 API on one port, both over
// gRPC and as JSON over HTTP.
//
//	store, err := kv.Open(kv.Options{Dir: dir, Secret: secret, Frontends: []kv.Frontend{
//		etcd.Frontend(etcd.PortOptions{Address: ":2379"}),
//	}})
//
// Most programs need only [Frontend]. [New] creates a [Server] that the caller runs and closes.
//
// etcd's clients read and write the same keys as the store's other clients. The revisions that
// etcd's clients see are one higher than the store's, because etcd's revisions start at 1.
// docs/reference/etcd-compatibility.md lists the supported methods. The package is a separate Go module
// because it depends on gRPC.
package etcd
