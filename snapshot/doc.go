// Package snapshot stores snapshots of a state machine on disk.
// Most programs don't need it. It is for package node, and for tools that read snapshot files. For
// backups, see kv.ArchiveOptions.
//
// A snapshot is a group's state as of one log entry, stored as a stream of numbered chunks
// (statemachine.Image). [Meta] describes a snapshot, and Meta.Digest identifies its contents. A
// snapshot's base (raft.Base) describes the last entry that the snapshot includes. The log
// continues after that entry. Two replicas' snapshots as of the same entry may differ in their
// bytes. Files and transfers are therefore identified by the digest, not only by the entry. A
// transfer can resume from another sender only if both senders' snapshots have the same digest.
//
// On disk (docs/internals/format/snapshots.md, "Snapshot file"):
//
//   - [Store] is a directory with the snapshots of one group. [View] opens a Store read-only.
//   - [Writer] creates a snapshot. [Receiver] stores a snapshot from a peer, chunk by chunk, and
//     resumes after a restart.
//   - [Reader] reads and verifies a snapshot.
//   - [Store.CreateCheckpoint] stores a snapshot as links to an engine's files; see Meta.Checkpoint.
//
// A stored snapshot is not removed when it is found to be damaged. Store.Problems reports the
// damage, and Store.Newest falls back to an older snapshot. The node fetches a replacement if it
// needs one.
//
// Store is safe for concurrent use. Writer, Reader and Receiver are not.
package snapshot
