// Package process runs the nodes of a cluster as real server processes on this machine: it writes
// the configuration, starts and ends the processes, looks at the cluster's state through its client
// port, and compares what is left on disk.
//
// A Cluster and its Nodes are not safe for concurrent use, except for Node.Running and Cluster.Client.
package process
