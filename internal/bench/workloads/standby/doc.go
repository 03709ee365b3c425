// Package standby defines the operations of the workloads in which each node's process is a candidate, and one of
// them is active. A [Candidate] runs in the node's process, and the measuring process asks it through a [Cluster].
package standby
