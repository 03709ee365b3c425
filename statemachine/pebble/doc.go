// Package pebble is the on-disk statemachine.Engine. The engines of a node's groups share one
// Pebble database, which this package calls a store.
//
// Open a [Store] once per directory. [Store.Engine] returns the engine for a group and epoch (see
// statemachine.Place). Each engine occupies a key prefix of the store, called a namespace.
// docs/adr/0001-pebble-layout.md explains the layout.
//
// # Durability
//
// The store has no write-ahead log, because each group's Raft log serves that purpose. A commit
// goes to a write buffer in memory. The buffer is sorted and flushed when it is full, when
// Engine.Flush is called, and when the store is closed. Whole commits are flushed in order. After a
// crash, a namespace therefore holds the complete state as of one commit, including that commit's
// applied index. [Engine.Durable] returns a lower bound for that index. Later entries must be
// replayed from the Raft log.
//
// # Failures
//
// A full disk (ErrNoSpace) is not fatal. Background flushes and compactions are retried, and Flush
// returns the error. Commits continue until about three memtables (Pebble's in-memory tables) are
// waiting to be written to disk. From then on, Commit blocks and Restore fails. Reads continue, and
// everything resumes once space is available. Store.Close does not wait for space, so unflushed
// commits are lost and must be replayed from the Raft log.
//
// Any other background failure, such as an I/O error or a damaged file, is fatal for the store but
// does not exit the process. The failure is reported as statemachine.ErrFailed, with a
// [CorruptionError] for damage. Commit and Flush fail from then on, and the directory is no longer
// modified. After such a failure, close the store. If you reopen the store, everything that was
// durable is either present or reported as damaged.
//
// # Space
//
// Compacted history is removed in the background. If the removal deletes half of an engine's
// records or more, the store reclaims their disk space a few seconds later, even if nothing else is
// written. To do so, it flushes Pebble's memtable and compacts the engine's SSTables. Engines
// smaller than Options.MemTableBytes do not trigger this extra flush and compaction.
//
// # Concurrency
//
// One goroutine writes to an engine, but any goroutine may call Flush. Views and snapshots may be
// opened on any goroutine, and each may be used by one goroutine at a time. Store.Close stops the
// background goroutines of the store and waits for them.
//
// Close every view and snapshot. While a view or snapshot is open, it may pin files and memtables,
// and history that is compacted in the meantime is not removed. A view or snapshot that you do not
// close is released only when its engine is closed.
package pebble
