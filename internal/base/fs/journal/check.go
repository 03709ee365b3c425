package journal

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// ErrBusy is returned by Check while the journal is being written. Try again later.
var ErrBusy = errors.New("journal: being written")

// extent is how far a journal is durable.
type extent struct {
	salt     uint64
	at, size int64
}

// tryExtent returns the journal's extent, or ErrBusy. The extent of a failed journal is empty.
func (j *FS) tryExtent() (extent, error) {
	t := &j.turn
	if !t.mu.TryLock() {
		return extent{}, ErrBusy
	}
	defer t.mu.Unlock()
	if t.failed != nil {
		return extent{}, nil
	}
	return extent{t.salt, t.at, t.size}, nil
}

// Check rereads the durable records of the open journal, and returns the number of bytes read. It
// never delays a Sync. It returns a *CorruptionError for damage. After ErrBusy or an error that
// wraps fs.ErrNoSpace, it may be called again. It blocks on the device, and may be called from any
// goroutine.
func (j *FS) Check() (n int, err error) {
	want, err := j.tryExtent()
	if err != nil {
		return 0, err
	}
	at, err := j.checkUpTo(want)
	if err == nil || errors.Is(err, fs.ErrNoSpace) {
		return int(at), err
	}
	// A checkpoint overwrites the records.
	if now, busy := j.tryExtent(); busy != nil || now.salt != want.salt {
		return int(at), ErrBusy
	}
	return int(at), &CorruptionError{Path: j.name(), Offset: at, Err: err}
}

// checkUpTo reads the records within an extent, and returns the offset that it has reached.
func (j *FS) checkUpTo(want extent) (at int64, err error) {
	f, err := j.FS.Open(j.name())
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for at < want.at {
		h, body, err := recordAt(f, at)
		if err != nil {
			return at, err
		}
		if body == nil || h.salt != want.salt {
			return at, errors.New("the record is damaged")
		}
		at += size(h.length)
	}
	length, err := f.Size()
	if err == nil && length < want.size {
		return length, fmt.Errorf("the file has %d bytes, expected %d", length, want.size)
	}
	return at, err
}

// Repair removes the damage that Check has found. The files have all the journal's writes, so it
// flushes them and starts the journal over. It blocks on the device, and may be called from any goroutine.
func (j *FS) Repair() error {
	t := &j.turn
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := j.checkpoint(nil, false); err != nil {
		return err
	}
	length, err := t.file.Size()
	if err == nil && length < t.size {
		err = t.file.Zero(length, t.size-length)
	}
	if err == nil {
		err = t.restart(j.opts.ID)
	}
	if errors.Is(err, fs.ErrNoSpace) {
		return err
	}
	if err != nil {
		return t.fail(err)
	}
	_, err = j.checkUpTo(extent{t.salt, t.at, t.size}) // The name may belong to another file by now.
	return err
}
