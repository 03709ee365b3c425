// Package openbatch keeps a consumer's handler from missing the appends of earlier messages in its batch.
//
// The messages of a batch are the steps of one transaction, so the store doesn't have those appends yet. A handler may
// still read the stream from the store, with any context, handle and goroutine. So there is one rule: a read of the
// batch's store that begins in this process during a step counts as the step's own. If an earlier step has appended to
// that stream, the batch ends before the step, which then runs again. A read by another caller makes a batch shorter.
//
// Two handles are of the same store unless their group names or their clusters' IDs are known to differ.
package openbatch
