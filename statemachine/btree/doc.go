// Package btree is the engine that keeps its state in memory: a statemachine.Engine for state that
// comes back from a snapshot and the log after a restart. New makes an empty one.
//
// A hash table leads from a key to its newest version, which holds key and value. A B-tree of the
// keys serves for order alone: an overwrite or a point read never touches it. A queue of events, in
// order of revision, links each version to the one that it replaced. A view is a revision: it looks
// for the newest version at or below it, and nothing is copied for it.
//
// One goroutine writes. A batch writes into the table at once, at revisions that no reader looks at
// until Commit publishes them with one atomic store. Reading a key's newest version takes no lock.
// Ranges take one for a slice of keys at a time; events and older versions take one for a moment.
//
// Compaction takes effect at once. Later commits free the memory, a bounded number of versions
// each, but not while a view that was opened before is still open. A snapshot delays that only for
// the first part of its keys; afterwards it keeps just its own versions. The memory goes to the
// garbage collector, or to new versions (Engine.ReuseMemory). Reading a key at a past revision
// takes time in proportion to the key's newer versions.
//
// A key of 16 bytes with one version of 128 bytes takes about 330 bytes in all, and 290 once
// compaction has passed it (BenchmarkMemory).
package btree
