// Package clusters simulates the life of a cluster: its founding, its changing nodes and groups, and its
// meetings with another cluster of the same name (docs/internals/adr/0015). Package sim examines two fixed groups in
// depth; this package has simple groups, and examines the cluster's ID and catalog.
//
// [Draw] makes a [Plan] from a seed, and [Run] carries it out on one goroutine, in virtual time. An operator
// takes the plan's steps, often before the cluster has finished the previous one. Meanwhile every group gets
// writes, and nodes, disks and the network fail. If the operator has waited for long, the faults pause, and
// the cluster must then make progress.
//
// A run fails unless
//
//   - a directory binds to one cluster ID, and no frame passes between two clusters;
//   - each term of each group, including the catalog, has one leader, and each voter votes once in it;
//   - every member of a group has all its acknowledged writes;
//   - no replica answers a local read from a state that is older than its membership;
//   - no replica takes a group that it has known with entries for one that has not begun;
//   - a member that has answered one keeps answering until it crashes;
//   - a group has its full set of voters before its first write, and a new ID;
//   - a group acknowledges nothing after its drop has completed, and no voter deletes its files before;
//   - only a group with which nodes of this release have formed a cluster exceeds the base entry format;
//   - a node gets only the votes that the operator has asked for;
//   - the cluster converges to the operator's intent, and its catalog loops then stay idle.
//
// A disk is wiped or rolled back only if every group keeps a majority, and rolled back only if the other
// nodes can tell. The command is internal/harness/sim/cmd/sim, with -cluster.
//
// # Services
//
// [DrawDeployment] makes a plan without an operator (docs/internals/adr/0018). All replicas have the same options,
// with Voters and one DNS name as the seed. A deployer and an autoscaler start and stop them, and wait only for
// readiness and exits. DNS answers are stale or partial, and some faults outlast the time after which a node is
// absent. A step is clean if no random fault happens in it. Such a run also fails unless
//
//   - in a clean step, a write on any ready replica succeeds within 1.4 election timeouts;
//   - in a clean step, a node leaves within its bound, and without a vote if enough others stay;
//   - in a clean step, no healthy node becomes absent, even if the catalog's leader is paused or cut off;
//   - in a clean step, no stop costs a placed group its majority if enough others stay, even with RestartsInPlace;
//   - that also holds if the group takes minutes to copy, and only then may a node exceed its bound;
//   - the leaders of created groups become about even within 240 election timeouts, and stop moving;
//   - a spare takes a silent voter's vote within 30 s;
//   - once a new replica is ready, every group can do without any one node;
//   - no group's number of voters falls by itself, and the target changes only once the replicas agree;
//   - a node has an operator's role or removal only if one has asked for it, and then keeps it;
//   - departed nodes are forgotten, their records are bounded, and one that returns becomes ready;
//   - the cluster converges to the target, with its voters and placed replicas spread over the zones.
//
// A fault can prevent a handover. If a majority stops for good during faults, an operator starts it again. DNS
// always shows an empty node one member, unless the node has the cluster's ID. The command's flag is -deploy.
package clusters
