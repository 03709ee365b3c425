// Package rpc implements the protocol of the client port, which docs/internals/format/client-protocol.md,
// "Client port", specifies.
//
// A connection multiplexes many requests, and answers arrive in any order. Frames come from
// internal/base/wire. Heads and bodies are msgpack arrays, so that a client in another language is easy
// to write. Fields are only added at the end. A reader ignores unknown fields, and leaves missing
// ones zero.
//
// Conn is the client's end. Server is the node's end, and passes requests to a Handler. This
// package defines the types of arguments and results. Their meaning is in package client and in the
// Handler.
//
// Input is not trusted. Lengths, depth and element counts are checked before anything is decoded or
// allocated. Each connection has limits on what it may have in flight, and one that doesn't read
// its answers is closed.
//
// Conn and Server are safe for concurrent use and own the goroutines they start; Close waits for
// them.
package rpc
