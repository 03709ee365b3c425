package load

import (
	"context"
	"runtime/debug"
)

// The operations on streams that share a log with the keys. See Kind for the brackets.
const (
	// StreamAppend appends Value to a stream durably: once, or Limit times in one step. [Stream, Value,
	// Limit]
	StreamAppend Kind = "stream-append"
	// PutAppend sets Key to the first Limit bytes of Value and appends the rest to a stream, in one
	// atomic step. [Stream, Key, Value, Limit]
	PutAppend Kind = "put-append"
	// StreamRead reads about Limit bytes of a stream, starting at the offset Index. Done.Items
	// counts the messages. [Stream, Index, Limit]
	StreamRead Kind = "stream-read"
	// StreamCopy is StreamRead into new memory, where StreamRead may reuse a buffer.
	StreamCopy Kind = "stream-copy"
)

// Streamer is the Cluster of a system that has StreamAppend.
type Streamer interface {
	// Transform consumes the first n messages of a stream, and appends a changed copy of each to another
	// stream, exactly once. It blocks until all are committed.
	Transform(ctx context.Context, from, to string, n uint64) error
	// SnapshotBytes returns the size of the leader's latest snapshot, or 0 if it has none.
	SnapshotBytes(ctx context.Context) (uint64, error)
}

// ResidentMemory releases unused memory, and returns the resident size of this process in bytes. ok
// is false if the system does not report it.
func ResidentMemory() (bytes uint64, ok bool) {
	HeldMemory() // Buffer pools take two collections to empty.
	debug.FreeOSMemory()
	return ResidentNow()
}

// ResidentNow is like ResidentMemory, but does not collect garbage first.
func ResidentNow() (bytes uint64, ok bool) {
	kib, ok := field("/proc/self/status", "VmRSS:")
	return kib << 10, ok
}
