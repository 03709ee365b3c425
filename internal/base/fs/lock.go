package fs

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// heldLock is the open file on which a lock is held.
type heldLock struct{ f *os.File }

// Close implements io.Closer.
func (l *heldLock) Close() error {
	err := unlock(l.f)
	if cerr := l.f.Close(); !errors.Is(err, os.ErrClosed) {
		err = errors.Join(err, cerr)
	}
	return err
}

// lockFailed returns the error for a file that could not be locked. It names the file system if
// that is the cause.
func lockFailed(name string, err error) error {
	failed := &iofs.PathError{Op: "lock", Path: name, Err: err}
	if !noSuchOperation(err) && !errors.Is(err, syscall.ENOLCK) {
		return failed
	}
	return fmt.Errorf("%w: the file system (%s) can't lock files, so a second process could not be kept out: "+
		"mount it with locks, or use another",
		failed, typeOf(filepath.Dir(name)))
}
