// Package controller keeps a node in line with the cluster catalog: the Raft group that lists the cluster's nodes and
// groups (docs/internals/adr/0015). It starts the catalog, registers, wakes and retires replicas, changes the members
// of the groups that this node leads, and runs automatic membership (adr/0018). It also restores and recovers groups
// and directories (adr/0012 and 0023). The rules are pure functions in package catalog; this package gathers the facts
// for them, and acts on their results.
//
// [Controller] connects these parts to the node:
//   - [Loop] is the catalog's event loop. Its exported methods describe and change the cluster.
//   - [GroupLoader] restores groups on a running cluster, for the host.
//   - [GroupFinder] answers questions about single groups.
//   - [DroppedLogs] lets the archive read the replicas of dropped groups.
//
// [Restore] and [Recover] work on the directories of nodes that are not running.
//
// The fields of Loop that follow "Loop only" belong to its turns, and so do the methods that use them. A turn never
// waits for another loop: it starts a read or a write, and polls it in later turns. Exported methods run on their
// caller's goroutine. A step of a membership change is chosen on the group's Raft loop, from a copy of the loop's
// state. "The groups are locked" in a comment refers to the runtime's lock for opening and closing replicas.
//
// Invariants:
//   - The loop acts on the catalog only after a linearizable read, because a replayed state may be out of date.
//   - A dormant replica takes part in its group only once the catalog has its registration. If the node has had a
//     replica of that group before, the new one first records that its votes are lost.
//   - A leader reports or changes its members only after it has read the catalog, and then confirmed that it still
//     leads.
//   - A replica is closed only if its group was dropped or has moved. Its files stay for Options.KeepDropped, unless a
//     dropped group's are in the way on a full disk.
//
// The controller asks the layer above it, through [Joiner], what the node waits for, and tells it the node's recorded
// address.
package controller
