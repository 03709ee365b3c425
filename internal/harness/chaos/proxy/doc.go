// Package proxy injects network faults between processes on one machine. A TCP proxy, the front,
// sits before each node's peer port. Traffic between two nodes passes through the two Links of the
// pair, one for each direction. A Link can be cut, delayed and rate-limited, and its connections
// can be reset.
//
// All peers know a node by the address of its front. The proxy identifies the caller by the first frame of a
// connection, the hello (docs/internals/format/peer-protocol.md, "Handshake"). So each direction of each pair
// can fail independently.
//
// A cut behaves as in a real network: nothing arrives and neither side gets an error. Data that was
// sent arrives when the cut ends, if the connection still exists. A process does not notice that
// its peer has died during a cut.
package proxy
