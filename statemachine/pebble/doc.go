// Package pebble is the on-disk statemachine.Engine. Most programs don't need it, and select it
// with kv.Pebble in kv.Options.Engine. It is for code that uses or measures an engine without a store.
//
// The engines of a node's groups share one Pebble database, represented by a [Store].
//
// Open a [Store] once per directory. [Store.Engine] returns the engine for a group and epoch (see
// statemachine.Place). Each engine keeps its data under its own key prefix in the database, called
// a namespace. docs/internals/adr/0001-pebble-layout.md explains the layout.
//
// # Durability
//
// The database has no write-ahead log, because each group's Raft log serves that purpose. An engine holds its commits
// in memory and in temporary files, where all reads see them. They reach Pebble when the engines hold too much (see
// Options.MemTableBytes), when their history has expired, when the engine is idle, and with Engine.Flush and
// Store.Close. Versions whose history has expired by then are never written.
//
// Commits become durable atomically and in order. After a crash, an engine therefore has the keys and attributes of
// one commit, and that commit's applied index. [Engine.Durable] returns a lower bound for that index. Later entries
// must be replayed from the Raft log. The history may already be compacted as one of those entries demands, so
// Batch.Compact may return ErrCompacted during the replay.
//
// # Failures
//
// A full disk (ErrNoSpace) is not fatal. Background flushes and compactions are retried, and
// Engine.Flush returns ErrNoSpace. Commits continue while there is memory for them. From then on, Commit
// blocks and Restore fails. Reads keep working, and blocked commits resume once space is available.
// Store.Close does not wait for space. Any commits that it cannot flush must be replayed from the Raft log.
//
// Any other background failure, such as an I/O error or a damaged file, stops the database but does
// not exit the process. The failure is reported as statemachine.ErrFailed. If a file is damaged,
// the error also wraps a [CorruptionError]. Commit and Flush fail from then on, and the directory
// is no longer modified. After such a failure, close the database. If you reopen it, everything
// that was durable is either present or reported as damaged.
//
// # Space
//
// After Batch.Compact, the old revisions are removed in the background, in a busy engine within 30 s.
// If the removal deletes half
// of an engine's records or more, the database reclaims their disk space a few seconds later, even
// if nothing else is written. To do so, it flushes Pebble's memtable and compacts the engine's
// SSTables. Engines smaller than Options.MemTableBytes do not trigger this extra flush and
// compaction.
//
// # Concurrency
//
// Only one goroutine at a time may write to an engine, but any goroutine may call Flush. Views and
// snapshots may be opened on any goroutine. A single view or snapshot is not safe for concurrent
// use. Store.Close stops the database's background goroutines and waits for them.
//
// Close every view and snapshot. While a view or snapshot is open, it may keep files and memtables
// from being freed. It also delays the removal of history that was compacted after it was opened. A
// view or snapshot that you do not close is released only when its engine is closed.
package pebble
