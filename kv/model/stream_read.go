package model

import "time"

// StreamReadOptions select the messages that DB.ReadStream returns. The zero value reads one page from
// offset 0, linearizably, and does not wait.
type StreamReadOptions struct {
	// Offset is the offset of the first message to read. It may be beyond the end of the stream.
	Offset uint64
	// SkipRemoved applies if the message at Offset has been removed. The read then starts at the
	// oldest retained message (StreamInfo.First) instead of failing.
	SkipRemoved bool
	// Time, unless it is zero, skips the messages that were appended before that time. It implies
	// SkipRemoved.
	Time time.Time
	// Generation is the [StreamInfo.Generation] that you expect the stream to have, or 0 for no
	// check. The read fails with ErrStreamDeleted if the stream is missing or has another
	// generation. A lagging replica that does not have the stream yet returns the same error. To
	// avoid that case, set Level to Linearizable, or to AtLeastIndex(page.Applied) for an earlier
	// page.
	Generation uint64
	// Seen is the Revision of the last message or page that you have read, or 0. The read fails
	// with ErrRestored if that revision was lost when the cluster was restored or recovered.
	// Without this check, Offset could refer to a different message than before the restore.
	Seen Revision
	// Limit is the maximum number of messages to return; 0 means 16,384.
	Limit int
	// MaxBytes limits the page's size, which is roughly the sum of Message.Size; 0 means
	// 1 MiB. The first message is returned whatever its size.
	MaxBytes int
	// Wait is how long to wait for a message if there is none to return. The read also waits if the
	// stream does not exist yet. The page is empty if no message arrives in that time.
	Wait time.Duration
	// Level selects how up to date the replica must be when the read begins.
	Level ReadLevel
}

// StreamPage is the result of DB.ReadStream.
type StreamPage struct {
	// Messages have consecutive offsets. Their keys and bodies may share one allocation, so
	// retaining one of them can keep the whole page in memory.
	Messages []Message
	// Next is the offset at which to continue reading.
	Next uint64
	// Info describes the stream at the moment of the read. If the read set Wait and the stream
	// still does not exist, Info.Generation is 0.
	Info StreamInfo
	// Applied is the index of the last log entry that the replica had applied. Pass it to
	// AtLeastIndex so that a later read never sees an older state.
	Applied Index
	// Revision is the store's revision at the moment of the read; see StreamReadOptions.Seen.
	Revision Revision
}

// StreamListOptions select the streams that DB.Streams returns. The zero value selects the first page
// of all streams, linearizably.
type StreamListOptions struct {
	// Prefix selects the streams whose names begin with it.
	Prefix string
	// After selects only the streams whose names sort after this string. To get the next page, set
	// After to the last name on the previous page.
	After string
	// Limit is the maximum number of streams to return; 0 means 1,000.
	Limit int
	Level ReadLevel
}

// StreamList is the result of DB.Streams.
type StreamList struct {
	// Streams are sorted by name.
	Streams []StreamInfo
	// More reports that there is another page.
	More bool
	// DefaultRetention is the retention that new streams get; see SetDefaultRetention.
	DefaultRetention Retention
}
