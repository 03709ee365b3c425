package ledger

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// space is the zero-filled space that was preallocated for the log. Its lock is held during file
// operations, and serializes those of the provisioner, the syncer and PrepareReset. Neither the
// owner nor readers take it.
type space struct {
	// end is the position up to which space is preallocated, a multiple of the page size. Only a
	// reset lowers it. It is stored with mu held; the owner reads it in Room.
	end atomic.Uint64

	mu sync.Mutex
	// epoch names the ledger directory.
	epoch uint32
	// file is the segment file that grows, with its number; nil when it isn't open.
	file   fs.File
	number uint64
	path   string
	// dirUnsynced is set if creating a segment file failed, perhaps between the rename and the
	// directory sync. The directory is then synced before the file is used.
	dirUnsynced bool
	// spare are removed segment files that wait to be recycled.
	spare []segmentID
	// firstWhole is the first segment whose file has no hole. If a reset made the log begin in the
	// middle of a segment, the file has a hole before that point. Such a file can't be recycled,
	// because no disk space is allocated for the hole.
	firstWhole uint64
}

// begin sets firstWhole when the log is opened or reset. at is where the log begins.
func (p *space) begin(at raft.Position, segmentSize uint64) {
	p.firstWhole = (uint64(at) + segmentSize - 1) / segmentSize
}

func (p *space) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closeFile()
}

func (p *space) closeFile() error {
	if p.file == nil {
		return nil
	}
	err := p.file.Close()
	p.file = nil
	return err
}

// Provision does one piece of the ledger's background work, and reports whether more work is
// pending. The work is to preallocate disk space for the log, to write the segments' index files,
// and to remove or recycle obsolete files. Only one goroutine, called the provisioner, may call
// Provision.
//
// An error that wraps ErrNoSpace means that no space can be preallocated for now (see
// [Ledger.Room]). After that error, call Provision periodically until it succeeds. A *FailedError
// means that the ledger has stopped. A failure to write an index file or to remove a file does not
// stop the ledger. A later call retries the failed operation.
func (l *Ledger) Provision() (more bool, err error) {
	if err := l.usable(); err != nil {
		return false, err
	}
	p := &l.space
	p.mu.Lock()
	defer p.mu.Unlock()
	// Write the oldest segment's sidecar before preallocating more, because a trim on a full disk
	// deletes it to get space. After an error it is retried below.
	if l.shortage.space.Load() == nil && l.oldestLacksSidecar() {
		if done, _ := l.writeSidecar(); done {
			return true, nil
		}
	}
	if l.shortage.space.Load() != nil || l.preallocationTarget() > p.end.Load() {
		if err = l.grow(0); !errors.Is(err, fs.ErrNoSpace) {
			return err == nil, err
		}
		l.discardSpares()
	} else if more, err = l.writeSidecar(); more {
		return true, nil
	} else {
		err = cleanupError(err)
	}
	more, discarding := l.removeOne() // also after an error, because it frees space
	return more, errors.Join(err, cleanupError(discarding))
}

// NeedsProvision reports whether [Ledger.Provision] needs to preallocate space, write the index
// file of the newest completed segment, or remove files. Call NeedsProvision after a flush, to
// decide whether to wake the goroutine that calls Provision. NeedsProvision is safe for concurrent
// use and does not block.
func (l *Ledger) NeedsProvision() bool {
	if l.shortage.space.Load() != nil || l.preallocationTarget() > l.space.end.Load() {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.idx.segs)
	return (n > 1 && !l.idx.segs[n-2].sidecar) || len(l.removedSegments)+len(l.oldLedgers) > 0
}

// cleanupError returns a housekeeping error in a form that doesn't wrap ErrNoSpace, because the log
// accepts data whatever its cause.
func cleanupError(err error) error {
	if errors.Is(err, fs.ErrNoSpace) {
		return errors.New(err.Error())
	}
	return err
}

// discardSpares queues the spare files for removal. REQUIRES: the space's lock.
func (l *Ledger) discardSpares() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removedSegments = append(l.removedSegments, l.space.spare...)
	l.space.spare = nil
}

// preallocationTarget returns the position up to which space should be preallocated. The lead grows with the
// log, so that an idle group stays small.
func (l *Ledger) preallocationTarget() uint64 {
	l.mu.Lock()
	end, base := uint64(l.idx.tip.End), uint64(l.idx.base.Position)
	l.mu.Unlock()
	ahead := min(max(end-base, firstChunk/2), 4*l.opts.ChunkBytes, l.segmentSize/2)
	return end + ahead
}

// ensureSpace makes sure that space is preallocated up to end. If the provisioner is behind, it
// does the work itself.
func (l *Ledger) ensureSpace(end raft.Position) error {
	p := &l.space
	if uint64(end) <= p.end.Load() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for uint64(end) > p.end.Load() {
		l.sync.inline.Add(1)
		if err := l.grow(uint64(end)); err != nil {
			var noSpace *noSpaceError
			if errors.As(err, &noSpace) {
				return &noSpaceError{Need: uint64(end) - p.end.Load(), Err: noSpace.Err}
			}
			return err
		}
	}
	return nil
}

// grow preallocates the next chunk, or more if need lies beyond it. Only a write, which passes a
// need, may use the headroom. REQUIRES: the space's lock.
func (l *Ledger) grow(need uint64) error {
	low := l.checkHeadroom()
	err := low
	if low == nil || need > 0 {
		err = l.prepare(need)
	}
	l.noteShortage(&l.shortage.space, cmp.Or(err, low))
	return err
}

func (l *Ledger) prepare(need uint64) error {
	p := &l.space
	end := p.end.Load()
	number := end / l.segmentSize
	var n uint64
	var err error
	if p.file == nil || p.number != number {
		n, err = l.enterSegment(number, end)
	}
	if err == nil && n == 0 {
		n = min(max(l.nextChunkSize(end), max(need, end)-end), (number+1)*l.segmentSize-end)
		err = l.zeroFill(end, n)
	}
	if err != nil {
		return l.failUnlessNoSpace("prepare space", l.names.ledger(p.epoch), err)
	}
	p.end.Store(end + n)
	return nil
}

// nextChunkSize returns how much to preallocate at a time, which is less in a small ledger and in the
// headroom.
func (l *Ledger) nextChunkSize(end uint64) uint64 {
	if l.headroom.usable.Load() > 0 {
		return min(firstChunk, l.opts.ChunkBytes)
	}
	l.mu.Lock()
	start := pageFloor(uint64(l.idx.base.Position))
	l.mu.Unlock()
	return min(max(end-start, firstChunk), l.opts.ChunkBytes)
}

// zeroFill durably writes zeros to [end, end+n), and makes the file's length durable. Merely
// reserving the space would slow down later flushes: a third fewer puts with 64 callers. A failed
// flush stops the ledger, because the file may hold records.
func (l *Ledger) zeroFill(end, n uint64) error {
	p := &l.space
	if err := p.file.Zero(fileOffset(raft.Position(end), l.segmentSize), int64(n)); err != nil {
		return l.failUnlessNoSpace("zero", p.path, err)
	}
	return l.datasync(p.file, p.path)
}

// enterSegment opens or creates the segment file in which the preallocated space ends. It returns
// how much space that alone added.
func (l *Ledger) enterSegment(number, end uint64) (uint64, error) {
	p := &l.space
	if err := p.closeFile(); err != nil {
		return 0, l.fail("close", p.path, err)
	}
	path := l.names.segment(p.epoch, number)
	if p.dirUnsynced {
		if err := l.opts.FS.SyncDir(l.names.ledger(p.epoch)); err != nil {
			return 0, l.failUnlessNoSpace("syncdir", l.names.ledger(p.epoch), err)
		}
		p.dirUnsynced = false
	}
	f, err := l.opts.FS.Open(path)
	if err == nil {
		p.file, p.number, p.path = f, number, path
		return l.existingSpace(f, end)
	}
	if !errors.Is(err, fs.ErrNotExist) || end%l.segmentSize != 0 {
		return 0, l.failUnlessNoSpace("open", path, err)
	}
	if n := len(p.spare); n > 0 && l.files.retire(p.spare[n-1]) {
		d := p.spare[n-1]
		p.spare = p.spare[:n-1]
		if err := l.recycle(d, number); err == nil {
			return l.segmentSize, nil
		}
		// The file could not be recycled, so create a new one.
	}
	n := min(l.nextChunkSize(end), l.segmentSize)
	if err := makeSegment(l.opts.FS, l.names, p.epoch, l.header(number), 0, n); err != nil {
		p.dirUnsynced = true
		return 0, err
	}
	return n, nil
}

// existingSpace returns how many bytes of an existing segment file lie after end.
func (l *Ledger) existingSpace(f fs.File, end uint64) (uint64, error) {
	size, err := f.Size()
	if err != nil {
		return 0, l.failUnlessNoSpace("size", l.space.path, err)
	}
	if have := pageFloor(uint64(max(size-pageSize, 0))); have > end%l.segmentSize {
		return min(have, l.segmentSize) - end%l.segmentSize, nil
	}
	return 0, nil
}

func (l *Ledger) header(number uint64) segmentHeader {
	id := l.opts.Identity
	return segmentHeader{
		cluster: id.Cluster, group: id.Group, incarnation: id.Incarnation,
		number: number, size: l.segmentSize,
	}
}

// makeSegment creates a segment file with n bytes of zeros, beginning at byte from of the segment.
// The file gets its final name once it is synced. If makeSegment fails, it leaves no file.
func makeSegment(fsys fs.FS, names layout, epoch uint32, h segmentHeader, from, n uint64) error {
	path := names.segment(epoch, h.number)
	temp := path + ".tmp"
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(h.newLocalPage(), 0)
	if err == nil && n > 0 {
		err = f.Zero(pageSize+int64(from), int64(n))
	}
	return finishSegment(fsys, names, epoch, f, path, err)
}

// finishSegment syncs a segment file that was created under a temporary name, and renames it. If
// err is not nil, creating the file has failed and it is removed.
func finishSegment(fsys fs.FS, names layout, epoch uint32, f fs.File, path string, err error) error {
	temp := path + ".tmp"
	if err == nil {
		err = f.Datasync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = fsys.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, fsys.Remove(temp))
	}
	return fsys.SyncDir(names.ledger(epoch))
}

// recycle reuses a removed segment's file for another segment. The positions in its old records'
// headers don't match their new positions, so they are never mistaken for records of the new
// segment. Its local page is rewritten before the file is renamed.
func (l *Ledger) recycle(d segmentID, number uint64) error {
	path := l.names.segment(d.epoch, number)
	temp := path + ".tmp"
	if err := l.opts.FS.Rename(l.names.segment(d.epoch, d.number), temp); err != nil {
		return err
	}
	f, err := l.opts.FS.Open(temp)
	if err != nil {
		return err
	}
	h := l.header(number)
	_, err = f.WriteAt(h.newLocalPage(), 0)
	return finishSegment(l.opts.FS, l.names, d.epoch, f, path, err)
}
