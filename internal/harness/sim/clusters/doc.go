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
//   - a group has its full set of voters before its first write, and a new ID;
//   - a group acknowledges nothing after its drop has completed, and no voter deletes its files before;
//   - a node gets only the votes that the operator has asked for;
//   - the cluster converges to the operator's intent, and its catalog loops then stay idle.
//
// A disk is wiped or rolled back only if every group keeps a majority, and rolled back only if the other
// nodes can tell. The command is internal/harness/sim/cmd/sim, with -cluster.
package clusters
