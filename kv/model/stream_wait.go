package model

import "time"

// StreamCursor is a reader's place in a stream. It is ready if the stream's next offset is above
// Offset, or if the stream does not have the expected Generation. A read at a ready cursor returns
// messages, or an error that says why they are gone.
type StreamCursor struct {
	Stream string
	// Offset is that of the next message to read. It may be beyond the end of the stream.
	Offset uint64
	// Generation is as in [StreamReadOptions]. If it is 0, a missing stream counts as an empty one,
	// and a deletion does not end the wait.
	Generation uint64
}

// StreamWaitOptions are the arguments of WaitStreams, a method of kv.Store and client.Client.
type StreamWaitOptions struct {
	// Cursors has 1 to 16,384 elements, which may name the same stream. It must not change during the call.
	Cursors []StreamCursor
	// Wait is how long to wait if no cursor is ready. With 0, the call only checks them.
	Wait time.Duration
	// Level selects how up to date the replica must be when the wait begins.
	Level ReadLevel
	// Seen is the highest Revision of the messages that you have read, or 0. The wait fails with
	// ErrRestored if that revision was lost when the cluster was restored or recovered.
	Seen Revision
	// MaxBytes, unless it is 0, makes the call also read at the ready cursors; see [StreamWaitResult.Fetched]. It
	// limits the sum of Message.Size, which can exceed it by one message. A value above 4 MiB is reduced to that.
	//
	// The reads begin at a random ready cursor, so no stream starves. Each gets an equal share of the bytes that are
	// left, but at least a sixteenth of MaxBytes. Cursors that get no turn stay ready for the next call.
	MaxBytes int
}

// StreamWaitResult is the result of WaitStreams.
type StreamWaitResult struct {
	// Ready has the indexes of all ready cursors, in ascending order. It is empty if the wait timed out.
	Ready []int
	// Applied is the index of the last log entry that the replica had applied. Read the ready streams
	// at AtLeastIndex(Applied), which needs no further confirmation by the leader.
	Applied Index
	// Fetched has what was read with MaxBytes, in no particular order, and at most once for each cursor.
	Fetched []StreamFetch
}

// StreamFetch is what WaitStreams has read at one cursor: either messages or an error.
type StreamFetch struct {
	// Cursor is an index into StreamWaitOptions.Cursors.
	Cursor int
	// Messages have consecutive offsets from the cursor's, and belong to the caller. All messages of a call may
	// share one allocation, so retaining one of them can keep the others in memory.
	Messages []Message
	// Err matches ErrStreamDeleted, or is an *OffsetError if retention has passed the cursor.
	Err error
}
