// Package request holds a replica's writes and reads while they are in progress. It has no loop, and does no I/O.
//
// A [Pending] is one request, and its caller waits on it. A write moves through these types:
//
//  1. The caller pushes it to a [Queue]. A [Batch] has several entries, and an [Order] says when it may be appended.
//  2. The Raft loop takes it, gives it an index, and adds it to the [Waiters].
//  3. The applier completes it, or first keeps it in [VoterAcks] if it waits for all voters. The caller of an append
//     gets a [Receipt].
//
// A read joins a [ReadBatch] in the [ReadQueue]. Once the leader has confirmed the batch, it waits in [ReadWaiters]
// until the replica has applied its index. So does a write that was forwarded to the leader and committed there.
//
// The queues and the waiters have their own locks. [SequenceTips] and [BatchTimer] belong to the Raft loop.
//
// Invariants:
//
//   - A request is completed once, by whoever has removed it from its queue or its waiters.
//   - A write that may still be committed fails only as uncertain. After any other error its caller may repeat it.
//   - A caller may reuse its bodies once it has stopped waiting, even if the write is still queued.
//   - A read joins no batch whose round has begun, as that round could miss a write that ended before the read began.
//   - A queue that was closed, or waiters that were failed, keep no later request, so none waits for a stopped replica.
//
// The package asks the layer above only for the two ends of a forwarded write: [Call] and [Remote].
package request
