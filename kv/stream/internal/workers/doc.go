// Package workers runs the messages of a stream in parallel. Package kv/stream is its public API.
//
// Every call of [Run] has an executor, which calls the handler. One call is elected to run the
// scheduler too, which reads the stream and decides what runs where. They communicate through keys:
// the scheduler writes each executor's claims, and the executor writes a report of their outcomes.
// Both values are complete lists, so that one write covers many messages and can be repeated.
//
// The scheduler keeps a window of unfinished messages in memory, and stores only their offsets. A
// message that has to wait is parked: it is copied into keys, and no longer depends on the stream.
//
// An instance with Config.SleepAfter stops while the consumer has nothing to do, and starts again when it has.
//
// docs/internals/adr/0016-workers.md has the reasons, and docs/internals/format/keys.md the keys.
package workers
