// Package once is the caller's side of exactly-once writes.
//
// A session is a lease for which the store remembers the result of each numbered write. [Sequencer]
// numbers the writes, and [Resolve] repeats one until its outcome is known. Package coord builds its
// Session on them. [Implicit] is the session that a kv.Store or a client.Client opens by itself, for
// transactions that ask for it with [Request] or [Mark]. A kv.Store and the handles of a store each have a
// [Set] of them, which also carries plain writes; [Do] and [Carries] decide which.
package once
