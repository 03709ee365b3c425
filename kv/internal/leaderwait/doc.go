// Package leaderwait limits how long a port's request waits for a leader once it is running.
//
// The service admits a write while there is a leader, but that leader may be lost before the write is
// proposed. An embedded caller then waits for the next one, as it has no other node. A client should
// try another node, because this one may be cut off.
package leaderwait
