// Package history decides when a store's old revisions are compacted; kv.Store.KeepHistory describes the limits.
//
// Each replica has one [Maintainer], from [MaintainerOf]. The node's loops call it, so it needs no goroutine, and
// the simulator runs it. It samples the store, and on the leader returns the entries that compact it. A group has
// only one maintainer, so the same one drives the lease clock. Running scans and large deletes delay compaction.
//
// A host also runs [Maintainer.Record], which shares its limits with the other members, and keeps the ages of the
// revisions in a [File]. A store without a host does neither.
package history
