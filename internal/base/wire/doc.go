// Package wire frames messages on a byte stream: a fixed header with hard limits and checksums, a
// head, and a body.
//
// The peer port (node/transport) and the client port (internal/api/rpc) are built on it. Writer
// stages any number of frames and writes them with one writev. Reader buffers the stream and
// returns slices that the caller owns. The caller defines the meaning of heads and bodies.
// docs/internals/format/peer-protocol.md, "Frame", has the layout.
//
// Checksums detect accidents, not attacks: beyond its size limits, no input can be trusted. A
// Reader or Writer is not safe for concurrent use, but a stream may have one of each.
package wire
