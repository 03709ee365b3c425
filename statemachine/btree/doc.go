// Package btree is the in-memory statemachine.Engine. After a restart, its state is restored from a
// snapshot and the log.
//
// A hash table maps each key to its latest version, which holds the key and the value. A B-tree of
// the keys is used only for ordering, so overwrites and point reads never touch it. A queue of
// events (puts and deletes), in revision order, links each version to the version that it replaced.
// A [statemachine.View] copies nothing: for each key, it reads the latest version at or below the
// view's revision.
//
// Only one goroutine writes. A batch writes directly into the hash table, at revisions that are
// invisible until Commit publishes them with one atomic operation. Reading a key's latest version
// takes no lock. A range read collects a few keys at a time, and holds a lock while it collects
// them. Reads of events and older versions also hold a lock briefly. Reading a key at a past
// revision takes time proportional to the number of versions that the key has gained since that
// revision.
//
// Compaction makes old revisions unreadable immediately, but frees their memory gradually. Once all
// views from before the compaction are closed, each commit frees a bounded number of versions. In
// an idle engine, each call of [Engine.Reclaim] frees a bounded number of versions. An open
// snapshot (see [Engine.Image]) from before the compaction also delays freeing, until it holds a
// reference to every version that it still needs. To shorten that delay, the snapshot collects
// these references ahead of its reader. Freed memory goes to the garbage collector, or is reused
// for new versions; see [Engine.ReuseMemory].
//
// A 16-byte key with one 128-byte version uses about 330 bytes, or 290 bytes once the engine is
// compacted past that version's revision (BenchmarkMemory).
package btree
