// Package placed defines the operations of the workloads whose stores are each on some of the nodes.
package placed
