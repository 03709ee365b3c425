package pebble

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Errors in addition to those of package statemachine.
var (
	// ErrNoSpace means that the disk is full or that another resource is exhausted. Nothing is
	// lost. The call can be retried, unless it was Restore or a snapshot's Next. The Pebble
	// database resumes writing automatically once the resource is available.
	ErrNoSpace = statemachine.ErrNoSpace
	// errInUse means that an [Engine] is already open for the given group and epoch. Close that
	// engine first.
	errInUse = errors.New("statemachine/pebble: the namespace is in use")
	// errNotEmpty means that Restore was called on an engine that is not empty. To get an empty
	// engine, call [Store.Engine] with an unused epoch.
	errNotEmpty = errors.New("statemachine/pebble: the namespace is not empty")
)

// CorruptionError reports that a file of the Pebble database is damaged, or holds a record that
// cannot be decoded. When the damage stops the database, the returned error also wraps
// statemachine.ErrFailed.
type CorruptionError struct {
	// Path is the damaged file, or the database's directory if the damaged file is unknown.
	Path string
	// Err describes the damage.
	Err error
}

func (e *CorruptionError) Error() string {
	return fmt.Sprintf("%s is damaged: %v; no log data is lost, and a running node rebuilds "+
		`its stores from snapshots and logs (docs/operations/recovery.md, "A file is damaged")`, e.Path, e.Err)
}

// Is reports whether target is statemachine.ErrDamaged.
func (e *CorruptionError) Is(target error) bool { return target == statemachine.ErrDamaged }

// Unwrap returns Err, or io.ErrUnexpectedEOF in place of io.EOF, which would mean the end of the data.
func (e *CorruptionError) Unwrap() error {
	if errors.Is(e.Err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return e.Err
}

// shortageError is ErrNoSpace with its cause, which is not necessarily a full disk.
type shortageError struct {
	dir string
	err error
}

// Error names the cause, and what to do about it.
func (e *shortageError) Error() string {
	return fmt.Sprintf("statemachine/pebble: %s: %s: %v", e.dir, fs.Shortage(e.err), e.err)
}

// Is reports whether target is ErrNoSpace.
func (e *shortageError) Is(target error) bool { return target == ErrNoSpace }

// Unwrap returns the system's error.
func (e *shortageError) Unwrap() error { return e.err }

// isTemporary reports whether a file system error is temporary: the disk is full, or another resource is
// exhausted.
func isTemporary(err error) bool { return errors.Is(fs.WrapTemporary(err), fs.ErrNoSpace) }

// isCorruption reports whether Pebble or the decoding of a record found damage.
// Pebble reports a truncated table only in the text of an error, or as io.EOF if it is already open.
func isCorruption(err error) bool {
	return pebble.IsCorruptionError(err) || errors.Is(err, errRecord) || errors.Is(err, io.EOF) ||
		err != nil && strings.Contains(err.Error(), "object size mismatch")
}
