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
// The package has no third-party dependencies. docs/internals/threads.md describes a node's event loops and
// the state that each loop owns.
package node

// A map of the files, by prefix. The last column is the loop or goroutine that owns most of their state. Exported
// methods run on their caller's goroutine.
//
//	node, options, open, close_replica  open and close a node and its replicas           callers
//	reconfigure                         change settings while the node runs              callers
//	group, replica, roles               a group's handle, and the state behind it        any
//	loop, ticker, timers, watchdog      run, wake and watch the loops                    ticker
//	clock, receipts                     tell the time, and when entries arrived          any, owners
//	append, batch, sequence, proposals  encode and queue writes, and wait for them       callers
//	timing, yield                       time a write's phases, and let batches form      callers
//	owner, proposer, acks, reads        drive the Raft cores, and append in memory       owners
//	membership, format, drain           change a group's members, format and leader      owners
//	retention, trim, spare_segments     decide how much of a log to keep                 owners
//	shrink                              return the space of deleted data                 appliers, owners
//	syncer, journal                     write and flush the logs                         syncer
//	provisioner                         prepare and remove segments                      provisioner
//	applier, replay*, maintain          apply committed entries                          appliers
//	peers, forward, copy                exchange messages and calls with other nodes     peers, links, receivers
//	snapshot, export                    make, send and install snapshots                 snapshots
//	scrubber, repair                    find damage, and repair it from peers            scrubber, snapshots
//	liveness                            notice lag, and hung, full or lost disks         ticker, owners
//	identity, admission, cluster,       keep out wiped, cloned and reverted nodes,       any, under locks
//	clone, rollback, timeline, fence    and those of other clusters
//	join, rejoin, founding, seeds       form or join a cluster                           joiner
//	locator                             find members that have moved                     locator
//	catalog, policy                     follow the cluster catalog, and choose voters    catalog
//	restore, recover, salvage           rebuild replicas from a backup or a survivor     callers, joiner
//	witness, succession                 serve the archive's inquiries, and start over    callers
//	legacy                              work with releases that have no catalog          joiner, receivers
//	harness, hooks                      let the simulator run and watch the loops        the simulator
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
