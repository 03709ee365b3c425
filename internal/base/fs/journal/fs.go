package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// FS is a file system below one directory, whose writes can be made durable together (Sync). It has
// the guarantees of the underlying file system, on two more conditions. Two handles of a file may
// write the same byte only with a Datasync in between, and one handle must not zero bytes that the
// other has written.
type FS struct {
	fs.FS
	opts Options
	// gathering is set while writes are copied for Sync.
	gathering atomic.Bool

	// turn is the journal with its lock, which is held during file operations. Take it before mu.
	turn journal

	mu sync.Mutex
	// inodes are the files that are open, by name.
	inodes map[string]*inode
}

// journal is the file that several files' writes go to.
type journal struct {
	mu sync.Mutex
	// size is the file's length, at the offset of the next record, seq that record's number, and
	// salt the salt of all records.
	file      fs.File
	size, at  int64
	seq, salt uint64
	random    *rand.Rand
	// holding are the handles whose writes the journal holds, in the order of their first such
	// write. The next checkpoint flushes them.
	holding []*file
	// bufs is the record that is being built, and heads holds its headers, one before each file's
	// writes.
	bufs  [][]byte
	heads []byte
	// failed is the error of a write or flush after which nothing can be journaled. The journal may
	// hold the only copy of some writes.
	failed error
}

// inode is a file that is open, once or more often, or has writes in the journal.
type inode struct {
	// name is the file's clean path, or empty once the file has lost it. Guarded by FS.mu.
	name string
	// open counts the file's open handles, including this package's own. Guarded by FS.mu.
	open int
	// live is set while the journal holds writes to the file. It is set and cleared with FS.turn held.
	live atomic.Bool
	// broken is the error of a failed flush through any handle. A later successful flush would
	// prove nothing.
	broken atomic.Pointer[error]
	// unsettled is set if the file may have unflushed changes that can't be journaled. It is
	// initially set.
	unsettled atomic.Bool
	// size is the length that was flushed last, in bytes; 0 at first.
	size atomic.Int64
	// end is the end offset of the furthest write that was copied for the journal.
	end atomic.Int64
}

// reaches records the end offset of a copied write.
func (n *inode) reaches(end int64) {
	for old := n.end.Load(); old < end && !n.end.CompareAndSwap(old, end); {
		old = n.end.Load()
	}
}

const (
	// firstSize is the length of a new journal in bytes. It doubles whenever it is full, up to
	// maxSize, so a node that writes little has a small journal.
	firstSize = 64 << 10
	maxSize   = 32 << 20
	// maxShare is how many bytes one file may add to a record. Beyond that, flushing the file
	// directly is cheaper than writing the data twice.
	maxShare = 64 << 10
)

// Options are a journal's settings.
type Options struct {
	// Dir is the directory that holds the journal and, at any depth, the files. Required.
	Dir string
	// ID is the directory's ID.
	ID ID
	// Exists is set if the directory already has a journal, so that a missing one was lost. Otherwise
	// Open creates one, replacing any existing file.
	Exists bool
	// Seed seeds the salts of the records. It must be secret from anyone who can write data to the
	// files.
	Seed uint64
	// Flushed, if not nil, is called during a Sync for each file that was flushed directly, because
	// a checkpoint of many files takes a while. It may be called from any goroutine.
	Flushed func()
	// Sequential makes the journal flush files sequentially rather than concurrently.
	Sequential bool
}

// Open durably replays the journal into the files, skipping those that no longer exist, and returns
// the file system. writes is the number of writes in the journal. If the journal is damaged, or
// missing although there was one, Open returns a *CorruptionError and changes nothing. It blocks on
// the device.
func Open(under fs.FS, o Options) (j *FS, writes int, err error) {
	j = &FS{FS: under, opts: o, inodes: map[string]*inode{}}
	j.turn.random = rand.New(rand.NewPCG(o.Seed, 0))
	if !o.Exists {
		if err := j.create(); err != nil {
			return nil, 0, fmt.Errorf("journal: creating %s: %w", j.name(), err)
		}
		return j, 0, nil
	}
	c, err := read(under, j.name(), o.ID)
	if errors.Is(err, fs.ErrNotExist) {
		err = &CorruptionError{Path: j.name(), Err: ErrMissing}
	}
	if err == nil {
		err = j.resume(c)
	}
	if err != nil {
		return nil, 0, err
	}
	return j, len(c.writes), nil
}

// ErrMissing is the cause in a *CorruptionError if a directory that had a journal no longer has one.
var ErrMissing = errors.New("the journal is missing, so acknowledged writes may be lost: " +
	"if it was moved, put the original file back")

// resume replays the journal into the files, and restarts it.
func (j *FS) resume(c contents) (err error) {
	if err := j.replay(c.writes); err != nil {
		return fmt.Errorf("journal: replaying %s: %w", j.name(), err)
	}
	t := &j.turn
	if t.file, err = j.FS.Open(j.name()); err != nil {
		return err
	}
	t.size, t.seq = c.size, c.next
	// The flush that should have made the length durable may have failed before the process exited,
	// and the kernel considers an unchanged length durable.
	if err := errors.Join(t.file.Truncate(c.size+pageSize), t.file.Truncate(c.size)); err != nil {
		return errors.Join(err, t.file.Close())
	}
	if err := t.restart(j.opts.ID); err != nil {
		return errors.Join(err, t.file.Close())
	}
	return nil
}

func (j *FS) name() string { return path.Join(j.opts.Dir, Name) }

// replay applies the journal's writes to the files, and flushes them.
func (j *FS) replay(writes []Write) error {
	files := map[string]fs.File{}
	var order []fs.File
	defer func() {
		for _, f := range order {
			_ = f.Close() // it was flushed, or the whole replay has failed
		}
	}()
	for _, w := range writes {
		f, known := files[w.Path]
		if !known {
			var err error
			if f, err = j.FS.Open(path.Join(j.opts.Dir, w.Path)); err == nil {
				order = append(order, f)
			} else if !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			files[w.Path] = f
		}
		if f == nil {
			continue // the file's owner notices that it is missing
		}
		if _, err := f.WriteAt(w.Data, w.Off); err != nil {
			return err
		}
	}
	for _, f := range order {
		if err := datasync(f); err != nil {
			return err
		}
	}
	return nil
}

// Gather sets whether writes are copied from now on, so that Sync can journal them. Earlier writes
// are flushed directly. It may be called from any goroutine.
func (j *FS) Gather(on bool) { j.gathering.Store(on) }

// Sync makes the writes to files durable. The files must have been opened or created through j. It
// flushes the journal once if that is worthwhile, and otherwise each file.
//
// After an error that wraps fs.ErrNoSpace, nothing is lost and Sync may be retried. After any other
// error, it is unknown which files are affected. Call Datasync on each, which fails if that file
// has lost data. Sync blocks on the device. It may be called from any goroutine, but a file must
// not be in two concurrent calls.
func (j *FS) Sync(files []fs.File) error {
	batch := make([]*file, len(files))
	for i, f := range files {
		batch[i] = f.(*file)
	}
	if !slices.ContainsFunc(batch, (*file).live) && len(batch) < 2 {
		return j.flush(batch)
	}
	j.turn.mu.Lock()
	defer j.turn.mu.Unlock()
	return j.commit(batch)
}

// commit makes the writes to the files in batch durable. REQUIRES: FS.turn.
func (j *FS) commit(batch []*file) error {
	t := &j.turn
	if t.failed != nil {
		return t.failed
	}
	var journaled, flushed []*file
	any := false
	for _, f := range batch {
		live := f.live()
		any = any || live
		inPlace := f.unsettled() || (!live && (f.copied() > maxShare || j.relative(f) == ""))
		if inPlace {
			flushed = append(flushed, f)
		}
		if live || !inPlace {
			journaled = append(journaled, f)
		}
	}
	if !any && len(journaled) < 2 {
		return j.flush(batch)
	}
	if err := j.flush(flushed); err != nil {
		return err
	}
	if n := j.gather(journaled); n > maxBody || t.at+size(n) > t.size {
		return j.checkpoint(journaled, true)
	}
	err := t.write(j.opts.ID)
	if errors.Is(err, fs.ErrNoSpace) {
		return err
	}
	for _, f := range journaled {
		if f.covered == 0 {
			continue
		}
		if err == nil {
			f.forget()
		}
		f.inode.live.Store(true) // even after a failed flush, because the record may be on disk
		if !f.held.Swap(true) {
			t.holding = append(t.holding, f)
		}
	}
	return err
}

// flush flushes files directly, bypassing the journal.
func (j *FS) flush(files []*file) error {
	var next atomic.Int64
	flush := func() error {
		for i := next.Add(1); i <= int64(len(files)); i = next.Add(1) {
			if err := files[i-1].flush(); err != nil {
				return err
			}
			if j.opts.Flushed != nil {
				j.opts.Flushed()
			}
		}
		return nil
	}
	if j.opts.Sequential || len(files) < 2 {
		return flush()
	}
	errs := make([]error, min(len(files), maxFlushes))
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { errs[i] = flush() })
	}
	all.Wait()
	return errors.Join(errs...)
}

// maxFlushes limits the concurrent flushes, each of which occupies a thread.
const maxFlushes = 16

// checkpoint flushes the files that have writes in the journal and those in more, and restarts the
// journal. full means that the journal was too small. REQUIRES: FS.turn.
func (j *FS) checkpoint(more []*file, full bool) error {
	t := &j.turn
	if t.failed != nil {
		return t.failed
	}
	files := t.holding[:len(t.holding):len(t.holding)]
	for _, f := range more {
		if !f.held.Load() {
			files = append(files, f)
		}
	}
	err := j.flush(files)
	if err == nil && full && t.size < maxSize {
		if err = t.file.Zero(t.size, t.size); err == nil {
			t.size *= 2
		} else if errors.Is(err, fs.ErrNoSpace) {
			err = t.file.Truncate(t.size) // keep the current size
		}
	}
	if err == nil && (full || len(t.holding) > 0) {
		err = t.restart(j.opts.ID)
	}
	if errors.Is(err, fs.ErrNoSpace) {
		return err // the journal still holds all its writes
	}
	if err != nil {
		return t.fail(err)
	}
	for _, f := range t.holding {
		f.inode.live.Store(false)
	}
	for _, f := range files {
		f.forget()
	}
	for _, f := range t.holding {
		f.held.Store(false)
		if f.closed.Load() {
			_ = j.closeFile(f) // it was flushed
		}
	}
	clear(t.holding)
	t.holding = t.holding[:0]
	return nil
}

// create durably creates the journal, and leaves it ready for records.
func (j *FS) create() error {
	aside := j.name() + ".tmp"
	if err := j.FS.Remove(aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := j.FS.Create(aside)
	if err != nil {
		return err
	}
	t := &j.turn
	t.file, t.size, t.seq = f, firstSize, 1
	if err = f.Zero(0, firstSize); err == nil {
		err = t.restart(j.opts.ID)
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = j.FS.Rename(aside, j.name())
	}
	if err == nil {
		err = j.FS.SyncDir(path.Clean(j.opts.Dir))
	}
	if err == nil {
		t.file, err = j.FS.Open(j.name())
	}
	return err
}

// restart durably starts the journal over. It writes a first record without writes, which
// invalidates all old records after it.
func (t *journal) restart(id ID) error {
	var sector [sectorSize]byte
	h := header{id: id, salt: t.random.Uint64(), seq: t.seq}
	h.put(sector[:])
	if n, err := t.file.WriteAt(sector[:], 0); n > 0 && err != nil {
		return fs.Lost(err) // the first record is partly overwritten, so the journal is invalid
	} else if err != nil {
		return err
	}
	if err := datasync(t.file); err != nil {
		return err
	}
	t.salt, t.seq, t.at = h.salt, t.seq+1, pageSize
	return nil
}

// gather builds the body of the next record from the writes to files, and returns its length in bytes.
func (j *FS) gather(files []*file) (n int) {
	t := &j.turn
	t.bufs = append(t.bufs[:0], nil) // the header
	t.heads = t.heads[:0]
	for _, f := range files {
		if c := f.take(); len(c) > 0 {
			start, name := len(t.heads), j.relative(f)
			t.heads = binary.LittleEndian.AppendUint16(t.heads, uint16(len(name)))
			t.heads = binary.LittleEndian.AppendUint32(t.heads, uint32(len(c)))
			t.heads = append(t.heads, name...)
			t.bufs = append(t.bufs, t.heads[start:len(t.heads):len(t.heads)], c)
			n += len(t.heads) - start + len(c)
		}
	}
	return n
}

// write durably writes the record that gather has built.
func (t *journal) write(id ID) error {
	h := header{id: id, salt: t.salt, seq: t.seq}
	for _, b := range t.bufs[1:] {
		h.length += len(b)
		h.sum = fs.Checksum(h.sum, b)
	}
	if h.length == 0 {
		return nil
	}
	var head [headerSize]byte
	h.put(head[:])
	t.bufs[0] = head[:]
	t.bufs = append(t.bufs, zeroPage[:size(h.length)-headerSize-int64(h.length)])
	_, err := t.file.WritevAt(t.bufs, t.at)
	clear(t.bufs)
	if errors.Is(err, fs.ErrNoSpace) {
		return err
	}
	if err == nil {
		err = datasync(t.file)
	}
	if err != nil {
		return t.fail(err)
	}
	t.seq++
	t.at += size(h.length)
	return nil
}

var zeroPage [pageSize]byte

// fail stops the journal. It may hold the only copy of some writes, which only the next Open can
// determine.
func (t *journal) fail(err error) error {
	t.failed = fmt.Errorf("journal: %w", err)
	return t.failed
}

// Close flushes the files that have writes in the journal, and closes the journal. REQUIRES: its
// files are closed, and no more are opened.
func (j *FS) Close() error {
	t := &j.turn
	t.mu.Lock()
	defer t.mu.Unlock()
	var err error
	if len(t.holding) > 0 {
		err = j.checkpoint(nil, false)
	}
	for _, f := range t.holding {
		err = errors.Join(err, j.closeFile(f))
	}
	t.holding = nil
	return errors.Join(err, t.file.Close())
}
