package ledger

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

var (
	// ErrNoSpace means that the disk is full, or that another resource such as file descriptors is
	// exhausted. Nothing is lost, and the call can be repeated later.
	ErrNoSpace = fs.ErrNoSpace
	// ErrMismatch means that an entry, index or position is inconsistent with the log. For example,
	// an appended entry does not follow the last entry, or an index is past the log's end.
	ErrMismatch = errors.New("ledger: the entry does not fit the log")
	// ErrTooLarge means that a record is larger than Ledger.MaxRecordSize.
	ErrTooLarge = errors.New("ledger: the record is larger than a quarter of a segment")
	// ErrExists means that the directory already holds a replica.
	ErrExists = errors.New("ledger: the directory already holds a group file")
	// ErrClosed means that the ledger is closed.
	ErrClosed = fault.New(fault.Closed, "ledger: closed")
)

// CorruptionError reports that the disk does not hold what was written to it. The ledger does not
// remove or truncate anything because of the damage. To restore a ledger's files from other
// replicas, see [Repair].
type CorruptionError struct {
	// Path is the damaged file. Offset is the byte offset of the damaged record or structure in
	// that file, or 0 if it is unknown.
	Path   string
	Offset int64
	// Index is the affected entry, or 0 if it is unknown.
	Index raft.Index
	// Err is the cause.
	Err error
}

// Error names the file, the offset and the entry.
func (e *CorruptionError) Error() string {
	return fmt.Sprintf("ledger: corruption in %s at offset %d, entry %d: %v; nothing was removed: "+
		"keep the directory as it is; 'ledgerkv ledger verify' shows the extent, "+
		`and "A file is damaged" in docs/operations/recovery.md says what to do`,
		e.Path, e.Offset, e.Index, e.Err)
}

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.Err }

// damage returns a *CorruptionError, unless err wraps ErrNoSpace: a file that temporarily can't be
// opened is not necessarily damaged.
func damage(path string, offset int64, i raft.Index, err error) error {
	if errors.Is(err, fs.ErrNoSpace) {
		return fmt.Errorf("ledger: %s can't be read for now: %s: %w", path, fs.Shortage(err), err)
	}
	return &CorruptionError{Path: path, Offset: offset, Index: i, Err: err}
}

// CompactedError reports that the requested entry or position has been trimmed from the ledger.
type CompactedError struct {
	// FirstIndex is the index of the ledger's first entry. In an empty ledger, it is the index that
	// the next entry will get. FirstPosition is the position at which the ledger begins.
	FirstIndex    raft.Index
	FirstPosition raft.Position
}

// Error says where the ledger begins now.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("ledger: removed; the log begins at index %d, position %d", e.FirstIndex, e.FirstPosition)
}

// IdentityError reports that a directory's [Identity] or segment size differs from the one that was
// passed to Open. Nothing was written.
type IdentityError struct {
	Path string
	// Field is what differs: "cluster", "group", "incarnation", "node", "directory" or "segment size".
	Field string
	// Want is the expected value, and Found is the value in the directory.
	Want, Found string
}

// Error names the field, the expected value and the value that was found.
func (e *IdentityError) Error() string {
	return fmt.Sprintf("ledger: %s belongs to another %s: expected %s, found %s; "+
		"check the directory and the configuration",
		e.Path, e.Field, e.Want, e.Found)
}

// FormatError reports a file or record in a format that this version does not support. Nothing was
// written.
type FormatError struct {
	Path   string
	Offset int64
	// What names the unsupported item and the value that was found.
	What string
}

// Error says what was found and what to do.
func (e *FormatError) Error() string {
	return fmt.Sprintf("ledger: %s at offset %d has an unknown format: %s; use the version of LedgerKV that wrote it",
		e.Path, e.Offset, e.What)
}

// FailedError reports that a write or flush has failed and cannot be retried. Later calls of Write,
// Flush, Trim and Provision return the same error.
type FailedError struct {
	// Op is the failed operation, such as "write" or "datasync".
	Op   string
	Path string
	Err  error
}

// Error names the operation, the file and the cause.
func (e *FailedError) Error() string {
	return fmt.Sprintf("ledger: %s of %s failed, the replica must stop: %v", e.Op, e.Path, e.Err)
}

// Unwrap returns the cause.
func (e *FailedError) Unwrap() error { return e.Err }

// noSpaceError reports that an entry was refused, or that a write must be retried, because the disk
// is full or another resource is exhausted. It wraps ErrNoSpace.
type noSpaceError struct {
	// For a refused entry, Need is the size of its record and Room is the space that was left, in
	// bytes. For a failed write, Need is the number of bytes that could not be allocated, or 0 if
	// that number is unknown. Room is always 0 for a failed write.
	Need, Room uint64
	Err        error
}

// Error describes the cause, and includes Need and Room.
func (e *noSpaceError) Error() string {
	return fmt.Sprintf("ledger: writes are paused: %s; they resume automatically: %d bytes needed, %d available: %v",
		fs.Shortage(e.Err), e.Need, e.Room, e.Err)
}

// Unwrap returns the system's error, which wraps ErrNoSpace.
func (e *noSpaceError) Unwrap() error { return e.Err }

// mismatch wraps ErrMismatch with a description of what was expected and found.
func mismatch(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMismatch, fmt.Sprintf(format, args...))
}
