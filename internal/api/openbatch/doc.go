// Package openbatch keeps a consumer's handler from missing the appends of earlier messages in its batch.
//
// The messages of a batch are the steps of one transaction, so the store doesn't have those appends yet. A handler may
// read the stream from the store all the same, with any context, handle and goroutine. So there is one rule for the
// whole process: a read that begins during a step counts as the step's own. If an earlier step has appended to that
// stream, the batch ends before the step, which then runs again. A read by somebody else only makes a batch shorter.
package openbatch
