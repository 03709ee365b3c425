// Package rafttest runs several raft cores on one goroutine, over a simulated network and simulated
// disks.
//
// [Run] executes a text script of elections, partitions, conflicts and snapshot installations. The
// script includes the expected output of each command (testdata/*.txt). go test -rewrite updates
// the expected output; review the result like code.
//
// [Simulate] runs a random sequence of events, determined by a seed. Messages are lost, duplicated
// and reordered, disks flush late or stall, processes crash and lose unsynced data, clocks drift,
// and the membership changes. The clients sometimes pause, so that the idle group stops its
// heartbeats. Each output of a core is checked against the invariants of docs/safety.md, and the
// replicas' logs are compared at random steps. [Schedule.Run] runs the same simulation with any
// [Core]; the module in interop/etcd/raft uses Schedule.Run to run package raft together with
// etcd/raft.
//
// Scripts and simulations are deterministic.
package rafttest
