// Package trio runs the nodes of a peer's cluster, in this process or in child processes, and
// operates both in the same way.
//
// A peer provides an Open, which opens one node. Start builds a Cluster of three such nodes, which
// the peer wraps in a type that implements its operations. Cluster finds the leader among the nodes
// in this process, and queries nodes in other processes over their standard input. It is a
// load.Operator, load.Processes and load.FlushCounter. A node's writes and flushes pass through a
// Gate, if the peer allows its file layer to be wrapped.
package trio
