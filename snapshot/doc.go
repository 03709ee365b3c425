// Package snapshot stores snapshots of a state machine on disk and transfers them between nodes.
// Package node uses it; most programs do not need it directly.
//
// A snapshot is a group's state as of one log entry, stored as a stream of numbered chunks
// (statemachine.Image). [Meta] describes a snapshot, and Meta.Digest identifies its contents. A
// snapshot's base (raft.Base) describes the last entry that the snapshot includes. The log
// continues after that entry. Two replicas' snapshots as of the same entry may differ in their
// bytes, so files and transfers are keyed by the digest. A transfer can resume from another sender
// only if both senders' snapshots have the same digest.
//
// On disk (docs/format/snapshots.md, "Snapshot file"):
//
//   - [Store] is a directory with the snapshots of one group. [View] opens a Store read-only.
//   - [Writer] creates a snapshot. [Receiver] stores a snapshot from a peer, chunk by chunk, and
//     resumes after a restart.
//   - [Reader] reads and verifies a snapshot.
//
// Between nodes (docs/format/snapshots.md, "Snapshot transfer"):
//
//   - [Offers] is a node's sending side, for all groups and peers. It enforces limits, bandwidth
//     and timeouts.
//   - [Fetches] is the receiving side, which requests the chunks that it lacks.
//
// Offers and Fetches take protocol messages, called frames, and the current time as input, and
// return frames. They have no goroutine, clock or socket, so LedgerKV's test simulator runs the
// same code as a node. They do read and write files synchronously.
//
// Finding damage in a stored snapshot does not remove any file. Store.Problems reports the damage,
// and Store.Newest falls back to an older snapshot. The node fetches a replacement if it needs one.
//
// Store is safe for concurrent use. Writer, Reader, Receiver, Offers and Fetches are not.
package snapshot
