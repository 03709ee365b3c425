// Package openbatch keeps a consumer's handler from missing the appends of earlier messages in its batch.
//
// The messages of a batch are the steps of one transaction, so the store doesn't have those appends yet. A handler may
// still read the stream from the store, with any context, handle and goroutine. So there is one rule: a read that
// begins in this process during a step, of a stream to which earlier steps have appended, goes on once the step has
// ended or the earlier steps have committed. That is right for every caller, and the step keeps running.
//
// Only if that commit fails or stalls does the read go on without it. The step is then discarded, and runs again.
// The same happens if the read's context ends first.
//
// Two handles are of the same store unless their group names or their clusters' IDs are known to differ.
package openbatch
