// Package transport carries frames (see [Frame]) between the nodes of a cluster. Most programs don't
// need it, because a node sets up TCP by itself. It is for those that replace the network, as in a test.
//
// A [Transport] opens a separate connection to each peer for each [Class] of traffic, so heartbeats
// do not queue behind large appends. Such a connection is called a link. A link carries frames in
// one direction only, from the node that dialed it. Every connection starts with a handshake, in
// which both sides check the protocol and format versions, the cluster, the node IDs and the UUID
// of the peer's data directory (docs/internals/format/peer-protocol.md, "Handshake"). A node that fails a
// check is refused with a reason that both sides can log.
//
// Frames are never modified, and stay in order within a link. When a connection breaks, the frames
// in flight are lost. The transport does not resend them, because Raft retries lost messages
// itself.
//
// [TCP] is the production transport. For tests, [Network] connects the nodes of one process in
// memory. Both pass the tests in internal/harness/transporttest.
package transport
