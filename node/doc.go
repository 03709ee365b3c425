// Package node is the runtime: one process's part of a cluster. It hosts any number of groups, each
// a replicated log with or without a state machine.
//
//   - Node is opened on a directory. Group is a group's replica on it, and what users call:
//     Propose, Read, Transfer, AwaitRole.
//   - Loops: owner (owner.go) drives the Raft cores, syncer (syncer.go) writes and flushes, link
//     (peers_links.go) sends, receiver (peers_receive.go) receives, applier (applier.go) applies
//     committed entries to state machines, provisioner (provisioner.go) preallocates disk space,
//     snapshots (snapshot_make.go, snapshot_send.go, snapshot_install.go) makes, sends and installs
//     snapshots, scrubber (scrubber.go) checks sealed segments, peers (peers.go) decides which nodes
//     to connect to.
//   - Salvage reads a group's state from the directory of a node that does not run, when the
//     majority is lost.
//
// Each loop is a turn that never waits for another loop. In a running node a goroutine calls it;
// under Options.Manual a harness calls the turns on one goroutine, in an order of its choice
// (internal/harness/sim). Between loops progress travels as watermarks and a wake token (loop.go). Only
// proposals, peers' messages and reads are queues, and each is bounded in bytes. docs/threads.md
// says which goroutine may touch what.
//
// In comments "Owner." at the end says that only the owner loop may call a function or use a field,
// and "Owner to applier." that the owner writes a field and the applier reads it; likewise for the
// other loops.
//
// The package links nothing outside the standard library.
package node
