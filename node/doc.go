// Package node runs one node of a LedgerKV cluster. Most programs don't need it, because package kv
// offers both stores and logs. It is for brokers that need direct access to a log and its leadership.
//
// A node hosts any number of Raft groups. Each has a replicated log, and may have a state machine.
//
//	n, err := node.Open(node.Options{Dir: "data"})
//	group, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "orders"})
//	at, err := group.Append(ctx, node.AppendOptions{Forward: true}, []byte("order 1"))
//	record, err := group.Record(at.Index)
//
// Write with [Group.Append]. Read entries with [Group.Record] or [Group.Ledger]. To read a state
// machine, call [Group.Read] and then [Group.Machine]. Wait for leader changes with
// [Group.AwaitRole], and transfer leadership with [Group.Transfer]. Add and remove members with
// [ChangeMembers]. [Salvage] reads a group's state from a stopped node's directory when the group
// has permanently lost its quorum.
//
// After [ErrUncertain] a write may or may not have been committed. After any other error the write
// was not committed.
//
// The package's only third-party dependency is golang.org/x/text. docs/internals/threads.md describes a node's event
// loops and the state that each loop owns.
package node

// A map of the files. A file belongs to the family that lists its name, or the longest part of its name before an
// underscore. Package lint checks that.
//
// Exported methods run on their caller's goroutine. Only the goroutine that owns a family's state may use it. Any other
// calls the functions that are marked "Any goroutine", or queues work, as with replica.runOnOwner. No loop waits for
// another loop's next turn. "Calls" names the families to which a family gives work. Besides those, each may use
// basics and replica, and ask any other a question that is safe on its goroutine.
//
//	basics: aliases errors options hooks loop ticker timers watchdog clock receipts timing yield
//	  Declares the shared types, tells the time, and runs, wakes and watches the loops.
//	  State: the ticker, and each loop for its own timers. Calls: owner and retention, when their timers are due.
//	replica: group replica roles
//	  A group's handle, and the state behind it.
//	  State: one part for each loop, and atomic variables between them. Calls: writes, owner.
//	lifecycle: node open close_replica reconfigure
//	  Opens, reconfigures and closes a node and its replicas.
//	  State: callers, under Node.groupsMu. Calls: every family that has something to start or stop.
//	writes: append batch sequence proposals leader_loss
//	  Encodes and queues writes, and waits for their outcome.
//	  State: callers, and the owner once it has taken a write. Calls: owner, peers.
//	owner: owner proposer acks reads
//	  Drives the Raft cores, appends in memory, and confirms reads.
//	  State: the owner loops. Calls: writes, syncer, applier, peers, changes, retention, snapshots, liveness.
//	changes: membership format drain
//	  Changes one group's members, entry format and leader.
//	  State: the owner loops. Calls: writes, owner, peers, catalog.
//	syncer: syncer journal
//	  Writes and flushes the logs and the group files.
//	  State: the syncer. Calls: peers, to send what had to be durable first.
//	provisioner: provisioner spare_segments
//	  Prepares and removes segments, and measures the free space.
//	  State: the provisioner; the owner decides when spares go. Calls: retention, liveness.
//	applier: applier replay maintain
//	  Applies committed entries, and runs a state machine's upkeep.
//	  State: the applier loops. Calls: writes, snapshots, retention, repair.
//	retention: retention trim shrink
//	  Decides how much of a log to keep, and returns the space of deleted data.
//	  State: the owner loops, and the appliers for a machine's size.
//	  Calls: writes, syncer, provisioner, snapshots, peers.
//	snapshots: snapshot export
//	  Makes, sends and installs snapshots, and reads them for backups.
//	  State: the snapshots loop, and a snapshot link for each peer. Calls: owner, syncer, applier, retention, repair.
//	repair: scrubber repair
//	  Finds damage, and repairs it from peers.
//	  State: the scrubber for checks, the snapshots loop for repairs. Calls: snapshots, peers, lifecycle.
//	liveness: liveness
//	  Notices lag, and hung, full or lost disks, and gives up leadership for them.
//	  State: the ticker and the owner loops. Calls: owner, writes, peers.
//	peers: peers forward copy
//	  Exchanges messages and calls with other nodes.
//	  State: the peers loop, each link's loop, and the transport's receivers.
//	  Calls: identity for a handshake, and owner, writes, snapshots, catalog or retention for a frame.
//	identity: identity admission cluster_identity cluster_conflicts clone rollback timeline fence
//	  Keeps out wiped, cloned and reverted nodes, and those of other clusters.
//	  State: any goroutine, under nodeIdentity.mu. Calls: peers, join, catalog.
//	join: join rejoin founding seeds
//	  Forms or joins a cluster, and answers nodes that join.
//	  State: the joiner; any goroutine may use joinState. Calls: identity, catalog, changes, restore, locator.
//	locator: locator
//	  Finds members that have moved.
//	  State: the locator's goroutines. Calls: join, catalog, identity, peers.
//	catalog: catalog policy cluster
//	  Follows the cluster catalog, chooses voters and replicas, and describes the cluster.
//	  State: the catalog loop. Calls: identity, lifecycle, changes, writes, join, restore, witness.
//	restore: restore recover salvage
//	  Rebuilds replicas from a backup or a survivor.
//	  State: callers, and the joiner while a cluster forms. Calls: catalog, identity, lifecycle, snapshots, join.
//	witness: witness succession
//	  Answers the archive's inquiries, and replaces the node by an empty one.
//	  State: callers, under locks. Calls: catalog, join, identity, lifecycle, peers.
//	harness: harness
//	  Lets the simulator run the loops.
//	  State: the simulator's one goroutine. Calls: any family.
//
// A write passes through these files (docs/internals/data-path.md):
//
//  1. append.go checks and encodes it. On a follower, forward.go sends it to the leader.
//  2. proposals.go queues it.
//  3. proposer.go passes a batch to the core.
//  4. owner.go appends the core's output to the log in memory.
//  5. owner_writes.go hands that to the syncer.
//  6. peers_links.go sends it to the followers.
//  7. peers_receive.go takes it in there, and later takes in their acknowledgements here.
//  8. syncer.go flushes it on each node.
//  9. applier.go applies it once it is committed.
//  10. proposals_waiters.go holds the caller that then gets the result.
//
// In this package's comments, "Owner." says that only the owner loop may call a function or use a
// field, and "Owner to applier." that the owner writes a field and the applier reads it.
