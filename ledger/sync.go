package ledger

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// syncerState is the syncer's view of the disk. Only the syncer accesses it.
type syncerState struct {
	// written is the end of the written log, and durable the end as of the last flush. Invariant:
	// durable equals written, or lies below it in the same log.
	written Tip
	durable Tip
	// appended and truncations are those of the last Write: how far the files have followed the owner.
	appended    uint64
	truncations uint64
	// lastMark is the highest mark that was written, flushed or not, and markedAt the log's time then.
	lastMark mark
	markedAt int64
	// files are the segment files open for writing, ascending; few.
	files []*writeFile
	// page holds the log's bytes from pageFloor(pageEnd) to pageEnd: the beginning of a page that is
	// written again with what follows.
	page    [pageSize]byte
	pageEnd raft.Position
	// hard is the hard state that the next flush makes durable; nil when there is none.
	hard      *raft.HardState
	groupFile fs.File
	// nextGroup is the state that was written to the group file but is not known to be durable, or nil.
	nextGroup *groupState
	// bufs and sector are reused by each write.
	bufs   [][]byte
	sector [sectorSize]byte
	// inline counts the chunks that a write had to preallocate itself. Other goroutines read it.
	inline atomic.Uint64
}

// writeFile is a segment file open for writing.
type writeFile struct {
	number uint64
	path   string
	f      fs.File
	// slot is the mark slot to write next: not the one with the highest mark.
	slot  int
	dirty bool
}

var zeroPage [pageSize]byte

// Synced describes what a Flush made durable.
type Synced struct {
	// Tip is the end of the durable part of the log.
	Tip Tip
	// Flushes is how many files were flushed.
	Flushes int
}

// readFull reads len(b) bytes at off. A short read is an error.
func readFull(f io.ReaderAt, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// datasync flushes a file, and stops the ledger if that fails.
func (l *Ledger) datasync(f fs.File, path string) error {
	if err := f.Datasync(); err != nil {
		return l.fail("datasync", path, err)
	}
	// Another flush may have failed meanwhile and dropped the data that this one should make durable.
	return l.Failed()
}

// Flush ensures that everything that was passed to Write is durable. It syncs each segment file
// that was written, normally one or two. If Write was given a [raft.HardState], Flush also writes
// and syncs the file that stores that state. Only the syncer (the goroutine that calls
// [Ledger.Write]) may call Flush.
//
// After an error, do not treat anything that was written since the last successful Flush as
// durable. If the error wraps ErrNoSpace, Flush can be retried. The other possible errors are
// ErrClosed and *FailedError. A *FailedError means that the ledger has stopped.
func (l *Ledger) Flush() (Synced, error) {
	files, err := l.BeginFlush(nil)
	if err != nil {
		return Synced{}, err
	}
	s := &l.sync
	if s.nextGroup != nil {
		if err := l.datasync(s.groupFile, l.names.group()); err != nil {
			return Synced{}, err
		}
	}
	for _, wf := range s.files {
		if wf.dirty {
			if err := l.datasync(wf.f, wf.path); err != nil {
				return Synced{}, err
			}
		}
	}
	return Synced{Tip: s.written, Flushes: len(files)}, l.EndFlush()
}

// BeginFlush is the first half of a Flush, for a caller that flushes several ledgers together.
// BeginFlush writes the same data as Flush, but does not sync the files. Instead it appends each
// file that needs a sync to the given slice, and returns the extended slice. Sync all of those
// files, and then call EndFlush. If syncing fails, call Flush to learn whether this ledger is
// affected. BeginFlush returns the same errors as Flush. Only the syncer (the goroutine that calls
// [Ledger.Write]) may call BeginFlush.
func (l *Ledger) BeginFlush(files []vfs.File) ([]vfs.File, error) {
	files, err := l.beginFlush(files)
	l.noteShortage(&l.shortage.flush, err)
	return files, err
}

func (l *Ledger) beginFlush(files []fs.File) ([]fs.File, error) {
	if err := l.usable(); err != nil {
		return files, err
	}
	s := &l.sync
	last := s.lastDirty()
	if last != nil {
		if m := markOf(s.lastMark.truncations, s.durable); l.markIsDue(m) {
			if err := l.writeMark(last, m); err != nil {
				return files, err
			}
		}
	}
	if s.hard != nil {
		if err := l.writeGroup(func(*groupState) {}); err != nil {
			return files, err
		}
		files = append(files, s.groupFile)
	}
	for _, wf := range s.files {
		if wf.dirty {
			files = append(files, wf.f)
		}
	}
	return files, nil
}

// EndFlush completes a flush that [Ledger.BeginFlush] started. Call it once the files from
// BeginFlush are durable. Do not call Write between BeginFlush and EndFlush. EndFlush returns a
// *FailedError if the ledger has stopped meanwhile. Only the goroutine that called BeginFlush may
// call EndFlush. EndFlush does not block.
func (l *Ledger) EndFlush() error {
	if err := l.Failed(); err != nil {
		return err
	}
	s := &l.sync
	if s.nextGroup != nil {
		l.adoptGroup()
	}
	for _, wf := range s.files {
		wf.dirty = false
	}
	s.durable = s.written
	s.closeEarlier()
	l.mu.Lock()
	if l.idx.truncations == s.truncations {
		l.idx.truncatedFrom, l.idx.durable = 0, s.durable
	}
	l.idx.tail.synced = s.appended
	l.idx.tail.evict(l.tailShare.limit)
	l.unlockAndReportTail(true)
	return nil
}

// The mark takes a separate write, which makes a small flush 50% slower. So a flush writes it only
// if the mark on disk is older than markTime (nanoseconds of the log's time), or lags by
// 1/markShare of a segment (64 KiB with the default size).
const (
	markTime  = 5_000_000
	markShare = 1024
)

// markIsDue reports whether the next flush should write m, the mark for the entries that earlier
// flushes made durable.
func (l *Ledger) markIsDue(m mark) bool {
	s := &l.sync
	return s.lastMark.below(m) &&
		(s.durable.Time-s.markedAt >= markTime || uint64(m.end-s.lastMark.end) >= l.segmentSize/markShare)
}

// lastDirty returns the last segment file that was written since the last flush.
func (s *syncerState) lastDirty() *writeFile {
	for n := len(s.files) - 1; n >= 0; n-- {
		if s.files[n].dirty {
			return s.files[n]
		}
	}
	return nil
}

// closeEarlier closes the files before the one that is written now. They are flushed, so a failed
// close loses nothing.
func (s *syncerState) closeEarlier() {
	for len(s.files) > 1 {
		_ = s.files[0].f.Close()
		s.files = s.files[1:]
	}
}

// closeLater closes the files of the segments after number: after a truncation nothing in them is
// part of the log.
func (s *syncerState) closeLater(number uint64) {
	for n := len(s.files) - 1; s.files[n].number > number; n-- {
		_ = s.files[n].f.Close()
		s.files = s.files[:n]
	}
}

// flushGroup makes the next generation of the group file durable. That generation has the pending
// hard state and the edits that change makes.
func (l *Ledger) flushGroup(change func(*groupState)) error {
	if err := l.writeGroup(change); err != nil {
		return err
	}
	if err := l.datasync(l.sync.groupFile, l.names.group()); err != nil {
		return err
	}
	l.adoptGroup()
	return nil
}

// writeGroup writes the next generation of the group file.
func (l *Ledger) writeGroup(change func(*groupState)) error {
	s := &l.sync
	next := l.group
	next.generation++
	if s.hard != nil {
		next.hard = *s.hard
	}
	change(&next)
	if err := writeGroupSlots(s.groupFile, &next); err != nil {
		return l.failUnlessNoSpace("write", l.names.group(), err)
	}
	s.nextGroup = &next
	return nil
}

// adoptGroup activates the generation of the group file that has become durable.
func (l *Ledger) adoptGroup() {
	s := &l.sync
	l.mu.Lock()
	l.group = *s.nextGroup
	l.mu.Unlock()
	s.hard, s.nextGroup = nil, nil
}

// Idle releases the cached records and open files that an idle ledger does not need. It also saves
// on disk how much of the log is durable. It does nothing if anything was written since the last
// Flush. It syncs at most one file. Idle returns the same errors as Flush. Only the syncer (the
// goroutine that calls [Ledger.Write]) may call Idle.
func (l *Ledger) Idle() error {
	if err := l.usable(); err != nil {
		return err
	}
	s := &l.sync
	if s.lastDirty() != nil || s.hard != nil {
		return nil
	}
	if m := markOf(s.lastMark.truncations, s.durable); s.lastMark.below(m) {
		wf, err := l.openWrite(lastSegmentOf(s.durable.End, l.idx.base.Position, l.segmentSize))
		if err != nil {
			return err
		}
		if err := l.writeMark(wf, m); err != nil {
			return err
		}
		if err := l.datasync(wf.f, wf.path); err != nil {
			return err
		}
		wf.dirty = false
	}
	l.releaseTail(0)
	l.files.closeAllIdle()
	return nil
}

// inlineProvisions returns how many times Write had to preallocate space itself, because the calls
// of [Ledger.Provision] had not kept up. It is safe for concurrent use.
func (l *Ledger) inlineProvisions() uint64 { return l.sync.inline.Load() }

func (s *syncerState) close() error {
	var errs []error
	for _, wf := range s.files {
		errs = append(errs, wf.f.Close())
	}
	s.files = nil
	if s.groupFile != nil {
		errs = append(errs, s.groupFile.Close())
		s.groupFile = nil
	}
	return errors.Join(errs...)
}
