// Package rafttest runs several raft cores on one goroutine, over a simulated network and simulated
// disks.
//
// Run executes a text script of elections, partitions, conflicts and installs, with the expected
// output of each command (testdata/*.txt; go test -rewrite replaces the expected output, to be
// reviewed like code). Simulate runs a random schedule from a seed: messages are lost, repeated and
// reordered, disks flush late or stall, processes crash and lose what they had not synced, clocks
// drift apart, the membership changes, and the clients pause at times so that the group goes quiet.
// The laws of docs/safety.md are checked after every step. Schedule.Run does the same with cores
// that need not be raft.Core: the module in interop/etcd/raft runs them beside etcd/raft.
//
// The pieces are a ledger in memory (ledger.go), a replica that carries out a core's outputs
// (replica.go), the cluster with its network (cluster.go), and the checker (checker.go). Everything
// is single-threaded and deterministic.
package rafttest
