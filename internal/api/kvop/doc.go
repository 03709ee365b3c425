// Package kvop interprets the requests that callers build with the packages kv/model and kv/access. It names the
// targets and operators of comparisons and the kinds of read levels and access records, evaluates comparisons, checks
// options, and builds the operations that only LedgerKV sends.
//
// It has only constants and pure functions, which replicas also use to apply entries. The constants repeat numbers
// that the public packages keep private. Those are stored in the Raft log or sent to nodes, so they never change.
package kvop
