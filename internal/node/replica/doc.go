// Package replica runs a node's replicas: it drives their Raft cores, applies their entries, and makes, trims and
// repairs their files. It decides nothing about who belongs to the cluster.
//
// [Runtime] has the loops and the open replicas of one node. A [Replica] is one group on that node. The layers above
// ask it for facts (facts.go) and direct its life (lifecycle.go). A [Group] is the handle through which programs write
// and read, and package node documents its calls for users. All that the runtime needs from the layers above is in
// [Above].
//
// # Who owns what
//
// Each loop owns one struct for the node, and one for each replica:
//
//	loop         node         replica         work
//	Raft loop    raftLoop     driver          the core, appends in memory, reads, membership, retention
//	applier      applier      applyState      applies committed entries, and completes their callers
//	snapshots    snapshots    machineSet      snapshots, repairs, and other slow reads
//	provisioner  provisioner  provisionState  prepares and removes segments, and measures the free space
//	ticker                    lagWatch        notices lag, and hung or full disks
//
// Packages syncer, links and scrubber have the other loops, and the files with those names connect them.
//
// A comment that ends in "Raft loop." says that only that loop may call the function or use the field, and likewise
// for the other loops. "Receiver." stands for the transport's goroutines. "Raft loop to ticker." says that the first
// writes a field and the second reads it. "Any goroutine." marks what is safe everywhere. The methods of a loop's
// struct run on that loop unless they say otherwise, and those of Runtime, Replica and Group on their caller's
// goroutine. To ask something of the Raft loop or the snapshots loop, send it a message: messages.go lists them.
//
// # The path of a write
//
//  1. append.go checks it, and queues it for the Raft loop. On a follower, forward.go sends it to the leader.
//  2. proposer.go passes a batch to the core.
//  3. raftloop.go appends the core's output to the log in memory, and links.go sends it to the followers.
//  4. raftloop_writes.go hands it to the syncer, which flushes it.
//  5. receive.go takes it in on the followers, and later takes in their acknowledgements on the leader.
//  6. applier.go applies it once it is committed, and completes its caller.
//
// # Invariants
//
//   - The Raft loop never flushes, touches a socket or applies, because it serves many groups.
//   - A vote or an acknowledgement leaves only once what it promises is durable.
//   - An entry is applied only once it is both committed and durable here, so that a machine is never ahead of its log
//     after a crash.
//   - A write that may still be committed fails only as uncertain.
//   - A replica that has stopped acknowledges nothing and votes for nobody until it is opened again.
//   - No loop waits for another loop's next turn, because the simulator runs them all on one goroutine.
package replica
