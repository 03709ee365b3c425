// Package kv is a replicated, versioned key-value store that runs inside your program.
//
//	store, err := kv.Open(kv.Options{Dir: dir}) // one node, no port
//	defer store.Close()
//	rev, err := store.Put(ctx, []byte("topics/orders"), value)
//	item, err := store.Get(ctx, []byte("topics/orders"))
//
// # Running a node
//
// [Open] starts a node with one store. With [Options] you can add peers, more stores, logs, and
// network ports for clients (packages kv/server and kv/etcd). [Store.Host] returns the node's
// [Host], which provides the node's metrics, health checks, membership changes and background jobs.
// To start a node without the default store "kv", use [OpenHost]. For a guide, see
// docs/embedding.md.
//
// [Options.Groups] adds a [Log] (docs/logs.md) or your own state machine (package kv/fsm).
//
// # Using a store
//
//   - Read with [Store.Get] and [Store.Range]. Use [Store.View] to make several reads at the same
//     revision. Reads are linearizable by default; a [ReadLevel] selects a weaker level.
//   - Write with [Store.Put], [Store.Delete] and [Store.CompareAndSwap], on any node.
//   - Build a transaction with [If] or [Do], and run it with [Store.Txn].
//   - Follow changes with [Store.Watch]. By default, old revisions are compacted by age and size;
//     see [DefaultKeepHistory] and [Store.KeepHistory].
//   - Make keys expire by attaching them to a lease; see [Store.Grant] and [Store.KeepAlive].
//     Package kv/coord adds locks, elections and exactly-once writes.
//   - Copy all keys with [Store.Backup] and [Restore].
//
// If a write returns [ErrUncertain], you can't tell whether the write takes effect. [Store] lists
// the other errors. The request and result types are aliases of types in package kv/model. Package
// client uses the same types.
//
// Package kv/kvtest runs a cluster in memory for your tests.
//
// # Names that most programs don't need
//
// [NewFactory] and [Attach] run a store on a node that was opened with package node. [Frontend] and
// [Port] are for serving a protocol of your own. [Machine], [Watcher] and [Demand] are deprecated.
// So are the functions that encode log entries, such as [AppendPut].
package kv
