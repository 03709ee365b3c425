// Package memory keeps a host within its memory limit (docs/operations/memory.md). An [Account] does that in four ways:
//
//  1. It sizes the default caches and buffers from what the process's other hosts leave of the limit (sizes.go).
//  2. It compacts default history that does not fit (history.go).
//  3. It refuses to propose writes that would fill the limit (admit.go). Committed entries are always applied,
//     because the state must stay a function of the log.
//  4. It records in the stores that the host is short of memory, so that the other members refuse too (shortage.go).
//
// Writers call [Account.Admit] on their own goroutines. One job for each node, [Account.Watch], does 2 and 4.
// docs/internals/memory.md has the rules behind the figures.
package memory
