// Package budget bounds the memory that a node spends on its clients.
//
// A node has one Budget for all its ports, each connection has a Conn, and each request has a Hold.
// A port reserves a request before it reads the body, and passes the Hold on in the request's
// context. The store charges it before it copies anything (Read). The port then marks the answer as
// sent, and releases the Hold once the answer has been written.
//
// # No deadlock
//
// The budget is divided into pools, and nothing waits for a pool in which it holds memory. A
// request that has to wait first releases what it has there, and a read that runs out of memory
// drops its result and starts again. Requests wait for the pool of answers, but answers never wait
// for the pool of requests. What a request occupies while it waits counts in a pool that is never
// waited for.
//
// # Fairness
//
// Every connection has a small allowance that is always available, and can't take more than a share
// of a pool for further requests. Waiting connections are served by weighted fair queueing, so small
// claims overtake large ones but don't starve them. When memory is short, connections that are slow
// to send a request or to read an answer are closed, the slowest first.
//
// # Stalled requests
//
// Nothing waits for the memory of a request whose group doesn't answer. Such a request moves to a pool
// of its own, and a group that has used its part of that pool gets its further requests refused; see
// Hold.Enter. A group that is only busy makes requests wait in order instead.
package budget
