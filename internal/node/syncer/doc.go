// Package syncer makes the logs of a node's replicas durable, and watches the disk.
//
// A Raft loop appends to a log in memory, and submits a [Batch] to the replica's [Log]. The [Syncer] is the one loop
// that writes and flushes the batches of all groups. If several groups have work, one flush of the node's journal
// covers them all. [DiskWatch] notices a flush that is slow or hangs, so that leadership can move to another node.
//
// The syncer's loop owns the writing of the logs and the group files, and other work on those files runs there as a
// batch's job. Any goroutine may use a Log. The ticker advances the DiskWatch.
//
// Invariants:
//
//   - A log's batches become durable in order. Only a job that frees space may overtake a write that waits for space.
//   - A batch's messages are sent, and [Log.DurableSeq] rises, only once the batch is durable. They are votes and
//     acknowledgements, which a crash must not take back.
//   - A batch that finds no space is kept and retried. Any other error stops the replica, as the state of its files is
//     then unknown.
//   - The syncer never touches a Raft core.
//
// It reports to each replica through [Client].
package syncer
