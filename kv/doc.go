// Package kv is a replicated, versioned key-value store that runs inside your program.
//
//	store, err := kv.Open(kv.Options{Dir: dir}) // one node, no port
//	defer store.Close()
//	rev, err := store.Put(ctx, []byte("topics/orders"), value)
//	item, err := store.Get(ctx, []byte("topics/orders"))
//
// # What to learn first
//
//   - [Open] starts a node and returns its [Store]. [Options] names its directory, seeds and ports.
//     [Store.Close] stops it.
//   - [Store.Get] and [Store.Range] read keys. Reads are linearizable by default.
//   - [Store.Put], [Store.Delete] and [Store.CompareAndSwap] write keys, on any node.
//   - [Update] and [Read] run a function as a transaction, through the methods of [txn.Tx].
//   - [Store.Watch] follows changes.
//   - [Store.Grant] creates a lease, and [Store.PutWith] writes a key that expires with it.
//   - [Store.WhileLeading] runs a function on one replica at a time, with the others on standby.
//   - [Store.Stream] returns a sequence of messages, with the methods of [model.Stream].
//   - [Store.WaitStreams] waits for many streams, such as a broker's partitions.
//   - [LogGroup] declares a [Log] of entries outside the store, and [Store.CommitLog] returns it.
//   - [ArchiveOptions] turns on continuous backups, and restores them if all nodes start empty.
//   - [Store.Host] leads to the node's metrics, health checks and members.
//   - [ErrNotFound] reports a missing key. After [ErrUncertain], a write may or may not take effect.
//
// [Store] lists the other errors. For a guide, see docs/guides/embedding.md.
//
// # Going further
//
//   - Accept a [DB] in code that should also work with a remote client.
//   - [Store.View] makes several reads at one revision. A [ReadLevel] selects weaker consistency.
//   - [If] and [Do] build a transaction that [Store.Txn] runs in one step.
//   - [Store.KeepAlive] renews a lease.
//   - Old revisions are compacted by age and size; see [DefaultKeepHistory] and [Store.KeepHistory].
//   - [Host.Backup] takes one backup, [RestoreArchive] restores one, and package [archive] verifies and
//     prunes them; see docs/operations/backup.md.
//   - [Store.Backup] and [Restore] copy a store that has no streams through a file.
//   - [OpenReadOnly] reads a stopped node's directory. [Recover] revives a cluster that has lost its majority.
//   - [Options.Groups] adds stores, a [Log] or your own state machine. [OpenHost] starts a node
//     without the default store "kv".
//   - [Host.CreateGroup] adds a store to a running cluster, such as one for each tenant. [Host.DB] reaches a store
//     from any node, and [Host.EachStore] runs a function for each store on this node; see docs/guides/tenants.md.
//   - [Host.Ready] tells a rollout when to go on. [Host.Readable] says whether [Local] reads work, even in an outage.
//
// Other packages build on this one:
//
//   - [github.com/ledgerkv/ledgerkv/kv/table]: typed tables with indexes
//   - [github.com/ledgerkv/ledgerkv/kv/stream]: consumers and workers
//   - [github.com/ledgerkv/ledgerkv/kv/coord]: locks, elections and writes that are safe to retry
//   - [github.com/ledgerkv/ledgerkv/kv/mirror]: local copies that follow the store
//   - [github.com/ledgerkv/ledgerkv/kv/undo]: reverts keys to an earlier revision or time
//   - [github.com/ledgerkv/ledgerkv/kv/fsm]: your own state machine
//   - [github.com/ledgerkv/ledgerkv/kv/server]: ports for clients and operators
//   - [github.com/ledgerkv/ledgerkv/kv/etcd]: a port for etcd's clients
//   - [github.com/ledgerkv/ledgerkv/client]: the remote client, with the same requests and results
//   - [github.com/ledgerkv/ledgerkv/kv/kvtest]: a cluster in memory, for your tests
//
// # What to ignore
//
//   - [NewFactory] and [Attach] run a store on a node that was opened with package node.
//   - [Endpoint] and [FrontendServer] are for serving a protocol of your own.
//
// Requests and results, such as [Item], are aliases of types that the remote client shares. You need not
// import their package, [model], but it documents each field: try "go doc model.Item".
package kv
