// Package btree is the in-memory statemachine.Engine. Most programs don't need it, and select it
// with kv.BTree in kv.Options.Engine. It is for code that uses or measures an engine without a store.
//
// After a restart, its state is restored from a snapshot and the log.
//
// A hash table maps each key to its latest version, which holds the key and the value. A B-tree of
// the live keys is used only for ordering, so overwrites and point reads never touch it. Deleted keys
// have a second one, which only a range at a revision before the last 2,048 deletes reads. A queue holds
// the events (puts and deletes) in revision order. Each event links a key's new version to the
// key's previous version. A [statemachine.View] copies nothing: for each key, it reads the latest
// version at or below the view's revision. A store's count of a range adds up the sizes of the B-tree's
// pages, and reads only those in which a key was created or deleted after the view's revision.
//
// Only one goroutine writes. A batch writes directly into the hash table, but readers cannot see
// the batch's revisions yet. Commit makes those revisions visible atomically. Reading a key's
// latest version takes no lock. A range read collects a few keys at a time, and holds a lock while
// it collects them. Reads of events and older versions also hold a lock briefly. Reading a key at a
// past revision takes time proportional to the number of changes to the key since that revision.
//
// Compaction makes old revisions unreadable immediately, but frees their memory gradually. Freeing
// starts once all views that were opened before the compaction are closed. A snapshot
// ([Engine.Image]) that was opened before the compaction also delays freeing, at most until the
// snapshot is closed. Once freeing has started, each commit frees a limited number of versions. To
// free memory in an idle engine, call [Engine.Reclaim]. Freed memory goes to the garbage collector,
// or is reused for new versions; see [Engine.ReuseMemory].
//
// A 16-byte key that has one version with a 128-byte value uses about 330 bytes. That drops to
// about 290 bytes once the engine is compacted past the version's revision (BenchmarkMemory).
package btree
