package fs

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// heldLock is the open file on which a lock is held.
type heldLock struct {
	f    *os.File
	info os.FileInfo
}

// ownLocks has the info of each heldLock as a key. The system does not tell who holds a lock.
var ownLocks sync.Map

// hold locks an open file.
func hold(f *os.File) (*heldLock, error) {
	info, err := f.Stat()
	if err == nil {
		err = lock(f)
	}
	if err == nil {
		ownLocks.Store(info, nil)
		return &heldLock{f, info}, nil
	}
	for own := range ownLocks.Range {
		if os.SameFile(own.(os.FileInfo), info) {
			return nil, ErrLockedHere
		}
	}
	return nil, err
}

// Close implements io.Closer.
func (l *heldLock) Close() error {
	defer ownLocks.Delete(l.info)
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
