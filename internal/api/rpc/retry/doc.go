// Package retry implements the retry rules for clients of the client port: which node to try next,
// whether to retry and after what backoff, when to follow a redirect to the leader, and when the
// outcome of a write is unknown.
//
// A Call is the state of one request across its attempts. Routes is a client's routing state, which
// all its calls share. Both are plain data without a clock, goroutine, socket or random source, so
// package client can use them over TCP and the simulator's clients in virtual time. The caller
// makes the attempts, and enforces the timeouts of each attempt and of the whole call.
//
// Nothing here is safe for concurrent use. A Routes is shared by calls under its owner's lock.
package retry
