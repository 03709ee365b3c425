// Package admission knows who a node is, and decides which peers may connect to it. It keeps out nodes that were wiped,
// cloned or reset to an older copy, and those of other clusters and timelines (docs/internals/adr/0005, 0012 and 0015).
//
// [Gate] holds the running node's ID, state, cluster and timeline. It is the only writer of the node file, whose
// content is an [Identity], and of the cluster file. The transport calls [Gate.Greet] and [Gate.Admit] in each
// handshake. Packages controller and joining make their decisions durable through the Gate's other methods.
//
// Any goroutine may use a Gate. One lock is held while either file is written, and while a decision depends on them, so
// a method that takes it may wait for the disk. What is in process.Self can be read without that lock. The Gate's only
// goroutines repeat Options.MayBootstrap while the node is empty.
//
// Invariants:
//   - A directory is bound to one cluster for good.
//   - A member's directory is pinned durably before its messages count, unless the disk is full and this process has
//     met it before. So a wiped node can't vote a second time under its ID.
//   - An initial member takes part in its groups only once every other one has recorded its directory.
//   - A node talks to one process of each peer.
//   - Only an empty node changes its ID or its timeline.
//
// The Gate asks the layers above it, through [Observer], for the cluster catalog, and tells them of handshakes and of
// changes to the cluster file.
package admission
