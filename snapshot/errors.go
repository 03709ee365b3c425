package snapshot

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

var (
	// ErrNoSpace means that the disk is full, or that a resource such as file descriptors is
	// exhausted or denied. This error does not cause a snapshot to be marked as damaged. After this
	// error, a Writer must be aborted. A Receiver keeps its chunks, unless the error came from
	// flushing them to disk.
	ErrNoSpace = fs.ErrNoSpace
	// ErrNotFound means that the [Store] does not have the requested snapshot, or that the snapshot
	// is damaged.
	ErrNotFound = errors.New("snapshot: not found")
	// errIdentity means that a snapshot belongs to another cluster or group. Two groups with the
	// same ID are different groups if their [Identity.Incarnation] differs.
	errIdentity = errors.New("snapshot: it belongs to another group")
	// ErrOrder means that Receiver.Put was given a chunk out of order, or that Receiver.Commit was
	// called while chunks were missing.
	ErrOrder = errors.New("snapshot: chunk out of order")
	// ErrChecksum means that a chunk was damaged in transit. Request it again.
	ErrChecksum = errors.New("snapshot: chunk damaged in transit")
	// ErrBusy means that the snapshot is already being received, or that the receiving node has
	// reached its limit of concurrent transfers.
	ErrBusy = errors.New("snapshot: too many transfers in progress, try again later")
	// ErrFrame means that a frame from a peer, or a Meta or chunk taken from one, is invalid.
	ErrFrame = errors.New("snapshot: malformed frame")
)

// CorruptionError reports damage in a snapshot file.
type CorruptionError struct {
	Path string
	// Offset is the start, in bytes, of the part of the file that failed verification.
	Offset int64
	// Err describes the damage.
	Err error
}

// Error names the file, the offset and what is wrong there.
func (e *CorruptionError) Error() string {
	return fmt.Sprintf("snapshot: %s is corrupt at offset %d: %v; "+
		"it is ignored and left in place; create or fetch another one",
		e.Path, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.Err }

func corrupt(path string, offset int64, format string, args ...any) error {
	return &CorruptionError{Path: path, Offset: offset, Err: fmt.Errorf(format, args...)}
}
