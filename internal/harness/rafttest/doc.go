// Package rafttest runs several raft cores on one goroutine, over a simulated network and simulated
// disks.
//
// [Run] executes a text script of elections, partitions, conflicts and snapshot installations. The
// script includes the expected output of each command (testdata/*.txt). To update the expected
// output in those files, run "go test -rewrite" and review the changes.
//
// [Simulate] runs a random sequence of events, determined by a seed. Messages are lost, duplicated
// and reordered, disks flush late or stall, processes crash and lose unsynced data, clocks drift,
// and the membership changes. The clients sometimes pause, so that the idle group stops its
// heartbeats. Each output of a core is checked against the invariants of docs/internals/safety.md, and the
// replicas' logs are compared at random steps. [Schedule.Run] runs the same simulation with any
// implementation of [Core]. For example, the module in interop/etcd/raft runs package raft together
// with etcd's Raft library.
//
// Scripts and simulations are deterministic.
package rafttest
