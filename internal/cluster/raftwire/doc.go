// Package raftwire encodes and decodes the Raft messages that nodes exchange, with [AppendMessage] and
// [MessageReader]. A transport.Frame can carry messages of many groups. The frame's Head holds the messages, and its
// Body holds the encoded log entries that the messages carry. [AppendBase] encodes a raft.Base, for snapshot files and
// their transfer.
package raftwire
