// Package raft implements the Raft consensus algorithm (Ongaro's thesis) as a deterministic state
// machine that performs no I/O.
//
// A [Core] is one replica of one group. It starts no goroutines and uses no clock, file, lock,
// channel, logger or global source of randomness, so it never blocks or sees an I/O error. The
// caller reports events to the core, with methods such as Tick, Step, Propose, ReadIndex, Synced
// and Applied. [Core.Output] then returns the resulting work: the [HardState] and entries to
// persist, messages to send, reads to serve, and the commit index. Some messages can be sent
// immediately, and the others only after the HardState and entries are durable. The same calls
// always produce the same outputs.
//
// A core does not store entries. The entries' bodies only pass through the core, from Propose or
// Step to Output.Append. The core keeps only metadata about the log: the ID of the first entry of
// each term, the membership configurations, and a bounded table for estimating the sizes of
// entries. The number of data entries therefore has little effect on its memory use.
//
// A Core is not safe for concurrent use. A panic means that the core or its caller has broken an
// invariant. Not even a malicious message causes a panic. Comments refer to the invariants in
// docs/internals/safety.md by number, as in "Law 7".
//
// The package also defines the project's basic types, such as [Index], [Term], [EntryID], [Entry],
// [Configuration] and [Base]. The test kit rafttest runs several cores on one goroutine, driven by
// text scripts or random schedules.
package raft
