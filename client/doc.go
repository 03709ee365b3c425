// Package client connects a Go program to a LedgerKV cluster. For a guide, see docs/guides/client.md.
//
//	c, err := client.Open(client.Options{Endpoints: []string{"127.0.0.1:7411"}})
//	defer c.Close()
//	rev, err := c.Put(ctx, []byte("topics/orders"), value)
//	item, err := c.Get(ctx, []byte("topics/orders"))
//
// A [Client] reads and writes with the same methods and types as the embedded store in package kv.
// Package kv/model has those types, and the operations and comparisons that this package does not repeat.
// A Client discovers all nodes from the endpoints it is given, and follows leader changes.
//
// # What to learn first
//
//   - [Open] returns a [Client]. [Options] names its endpoints, credentials and store.
//     [Client.Close] closes its connections.
//   - [Client.Get] and [Client.Range] read keys. Reads are linearizable by default.
//   - [Client.Put], [Client.Delete] and [Client.CompareAndSwap] write keys.
//   - [Update] and [Read] run a function as a transaction.
//   - [Client.Watch] follows changes.
//   - [Client.Grant] creates a lease, and [Client.PutWith] writes a key that expires with it.
//   - [Client.Stream] returns a sequence of messages, and [Client.Log] a log outside the store.
//   - [ErrNotFound] reports a missing key. After [ErrUncertain], a write may or may not take effect.
//
// # Going further
//
//   - Pass a Client to the packages kv/table, kv/stream, kv/coord and kv/mirror for typed rows, workers,
//     locks and local copies.
//   - [Client.DB] returns a handle for any other store of the cluster, over the same connections.
//   - [If] and [Do] build a transaction that [Client.Txn] runs in one step.
//   - A [ReadLevel], as in [Client.GetWith], selects weaker consistency.
//   - [Client.Status], [Client.CreateGroup], [Client.ChangeMembers], [Client.UpdateAccess] and
//     [Client.Backup] administer the cluster.
//
// # Retries
//
// The client retries with exponential backoff until the call's context ends or the retry timeout
// expires; see RetryTimeout in [Options]. The client retries a read after any temporary failure. It
// retries a write after a temporary failure if the failed attempt is known to have had no effect.
// That is the case if the node was not the leader, was busy or was unreachable, for example.
//
// If the connection breaks or time runs out after a write was sent, the write's outcome is unknown.
// The client retries such a write only if the write is idempotent or belongs to a session, which
// lets the store detect duplicates. [Update] and the handles of [Client.DB] open a session by
// themselves, and package kv/coord has one for other writes. [Client.Compact], [Log.Trim] and
// [Client.KeepAlive] are examples of idempotent writes. If the outcome remains unknown, the write
// fails with [ErrUncertain]. A write that fails with any other error had no effect.
//
// # Concurrency
//
// A Client is safe for concurrent use. It multiplexes all requests over one connection per node. Do
// not modify the slices passed to a call until it returns. Slices in results belong to the caller.
package client
