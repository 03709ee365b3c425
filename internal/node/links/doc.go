// Package links connects a node to its peers, and sends to them. What arrives is decoded by the layers above, which
// pass the node heartbeats and the passes back to this package.
//
// [Links] is the peers loop. It decides which nodes are peers, and starts and ends three links for each. Every link is
// a loop of its own, so a slow peer delays no other:
//
//   - The control link sends heartbeats, votes and acknowledgements.
//   - The bulk link sends log entries, which it reads from the ledger of a [Source], and each forwarded [Call].
//   - The snapshot link sends the frames of snapshot transfers.
//
// Node heartbeats tell whether a peer is alive. They also carry its clock, its free space, its mark against rollbacks,
// and the peers that it hears.
//
// The peers loop replaces the table of peers as a whole, and any goroutine may read it or queue a frame. A link's
// buffers belong to its loop. The ticker sends heartbeats and declares peers dead. "Receiver." marks what runs on the
// transport's receiving goroutines.
//
// Invariants:
//
//   - Queuing never blocks. A link keeps the order of its Raft messages, but may drop any, as a network would.
//   - [Call.FailUnsent] is called only for a frame that has certainly not left the node, so its write may be repeated.
//   - A stopped replica sends nothing but the transfer of its leadership.
//
// The package asks the replicas through [Events] and [SourceEvents].
package links
