package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"io"
	iofs "io/fs"
	"math"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/fs"
)

// file is an open file.
type file struct {
	fs.File
	journal *FS
	inode   *inode
	// name is that under which it was opened.
	name string
	// closed: its user has closed it; gone: it is closed.
	closed, gone atomic.Bool
	// uncopied: something was done to the file through this one that is in no copy, and was not
	// flushed yet.
	uncopied atomic.Bool
	// held: the journal holds writes that were made through this one. It stays open until the next
	// checkpoint, so that it hears of every error in writing them back. Who holds the turn sets it and
	// takes it back.
	held atomic.Bool
	// covered is how many bytes of copies the flush or record under way makes durable. Whoever flushes
	// the file.
	covered int

	mu sync.Mutex
	// copies are the writes since the last flush, as a record has them.
	copies []byte
	last   lastPage
}

// opened wraps a file that was opened or made.
func (j *FS) opened(name string, f fs.File, err error) (fs.File, error) {
	if err != nil {
		return nil, err
	}
	name = path.Clean(name)
	j.mu.Lock()
	defer j.mu.Unlock()
	n := j.inodes[name]
	if n == nil {
		n = &inode{name: name}
		n.unsettled.Store(true)
		j.inodes[name] = n
	}
	n.open++
	return &file{File: f, journal: j, inode: n, name: name}, nil
}

// letGo closes a file for good.
func (j *FS) letGo(f *file) error {
	if f.gone.Swap(true) {
		return nil
	}
	j.mu.Lock()
	n := f.inode
	if n.open--; n.open == 0 && n.name != "" {
		delete(j.inodes, n.name)
	}
	j.mu.Unlock()
	return f.File.Close()
}

// relative is a file's name for a record; empty where it can have none.
func (j *FS) relative(f *file) string {
	j.mu.Lock()
	name, below := strings.CutPrefix(f.inode.name, strings.TrimSuffix(j.name(), Name))
	j.mu.Unlock()
	if !below || len(name) > math.MaxUint16 {
		return ""
	}
	return name
}

// copied is how many bytes of copies there are.
func (f *file) copied() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.copies)
}

// take gives the copies of what is to be made durable.
func (f *file) take() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.covered = len(f.copies)
	return f.copies
}

// forget drops the copies of what was made durable.
func (f *file) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.copies = f.copies[:copy(f.copies, f.copies[f.covered:])]
	f.covered = 0
	if b := f.copies; len(b) == 0 && b != nil {
		if f.copies = nil; cap(b) <= 4*maxShare {
			buffers.Put(&b)
		}
	}
}

// buffers are for copies. A file with nothing to flush has none.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// live says whether the journal holds writes to the file.
func (f *file) live() bool { return f.inode.live.Load() }

// unsettled says that no journal can tell all that was done to the file since it was flushed.
func (f *file) unsettled() bool { return f.uncopied.Load() || f.inode.unsettled.Load() }

// FlushError returns the error of a failed flush of this file, through any handle, or nil. After
// one, reads may miss writes that the journal has made durable.
func (f *file) FlushError() error {
	if err := f.inode.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// flush flushes the file itself.
func (f *file) flush() error {
	if err := f.FlushError(); err != nil {
		return err
	}
	size, err := f.File.Size()
	if err != nil {
		return err // nothing was done yet
	}
	live := f.live()
	f.take()
	f.uncopied.Store(false)
	if err := datasync(f.File); err != nil {
		f.inode.broken.Store(&err)
		return err
	}
	if err := f.inode.broken.Load(); err != nil {
		return *err // of a flush meanwhile
	}
	f.inode.size.Store(size)
	f.inode.unsettled.Store(false)
	if !live { // or else the journal must have what is newer than what it has
		f.forget()
	}
	return nil
}

// datasync flushes a file. That there was no space for what was written is as bad as any other
// failure: it is gone, and nobody can wait for space.
func datasync(f fs.File) error { return fs.Lost(f.Datasync()) }

// note takes note of a write that was made, and gives what became of it: n bytes were written, and
// err is why not more.
func (f *file) note(n int, err error, off int64, bufs ...[]byte) error {
	if n == 0 {
		return err
	}
	whole := false
	if err == nil {
		whole, err = f.copy(off, bufs)
	}
	if whole {
		return nil
	}
	f.uncopied.Store(true)
	if err != nil {
		return err // whoever goes on writes all of it again, and flushes
	}
	if f.live() {
		return f.journal.settle() // what the journal has of the file is older
	}
	return nil
}

// copy copies a write, where that is called for; false: it can't be copied.
func (f *file) copy(off int64, bufs [][]byte) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Once there is a copy of something older, there must be one of what is newer.
	if len(f.copies) == 0 && !f.live() && !f.journal.gathering.Load() {
		f.last.sums = f.last.sums[:0]
		return false, nil
	}
	n := 0
	for _, b := range bufs {
		n += len(b)
	}
	end := off + int64(n)
	if end > f.inode.size.Load() {
		f.uncopied.Store(true) // the file has grown, and what it grew by is in no copy
	}
	// A disk writes whole sectors, and so must who replays: part of one could meet a later version of
	// the rest.
	head, err := f.rest(off&^(sectorSize-1), off)
	if err != nil {
		return false, err
	}
	tail, err := f.rest(end, (end+sectorSize-1)&^(sectorSize-1))
	if err != nil || (end+int64(len(tail)))%sectorSize != 0 {
		return false, err // the file ends within the sector
	}
	if f.copies == nil {
		f.copies = *buffers.Get().(*[]byte)
	}
	start := len(f.copies)
	b := append(f.copies, make([]byte, writeHead)...)
	b = append(b, head...)
	for _, x := range bufs {
		b = append(b, x...)
	}
	b = append(b, tail...)
	data, off := b[start+writeHead:], off-int64(len(head))
	same := f.last.same(off, data)
	f.last.keep(off, data)
	data, off = data[same:], off+int64(same)
	zeros := zerosBehind(data)
	f.copies = b[:start]
	if len(data) > 0 {
		le := binary.LittleEndian
		f.copies = le.AppendUint64(f.copies, uint64(off))
		f.copies = le.AppendUint32(f.copies, uint32(len(data)-zeros))
		f.copies = le.AppendUint32(f.copies, uint32(zeros))
		f.copies = append(f.copies, data[:len(data)-zeros]...)
	}
	f.inode.reaches(end + int64(len(tail)))
	return true, nil
}

// zerosBehind is how many bytes of zeros b ends with, in whole sectors, up to a page: what fills a
// log's last one. Whoever starts has to unpack them, so that the zeros that somebody writes are
// bytes like any other.
func zerosBehind(b []byte) int {
	end := len(b)
	for end > 0 && len(b)-end < pageSize && bytes.Equal(b[end-sectorSize:end], zeroPage[:sectorSize]) {
		end -= sectorSize
	}
	return len(b) - end
}

// lastPage is the page with which the last copied write ended, by the hashes of its sectors. A log
// writes its last page again and again, with a little more in it, and the journal needs what is
// new.
type lastPage struct {
	off  int64
	sums []uint64
}

var hashSeed = maphash.MakeSeed()

// same is how many bytes of a write are what the page holds, in whole sectors.
func (p *lastPage) same(off int64, data []byte) int {
	n := 0
	for off == p.off && n < len(p.sums) && n < len(data)/sectorSize && maphash.Bytes(hashSeed, data[n*sectorSize:(n+1)*sectorSize]) == p.sums[n] {
		n++
	}
	return n * sectorSize
}

// keep takes note of a write that was copied. One of less than a page, which is no part of a log,
// changes nothing, unless it is to that very page.
func (p *lastPage) keep(off int64, data []byte) {
	end := off + int64(len(data))
	start := (end - 1) &^ (pageSize - 1)
	if start < off || end-start < pageSize {
		if off < p.off+pageSize && p.off < end {
			p.sums = p.sums[:0]
		}
		return
	}
	p.off, p.sums = start, p.sums[:0]
	for b := data[start-off:]; len(b) > 0; b = b[sectorSize:] {
		p.sums = append(p.sums, maphash.Bytes(hashSeed, b[:sectorSize]))
	}
}

// rest reads the part of a sector that a write has left as it was, as far as the file goes.
func (f *file) rest(from, to int64) ([]byte, error) {
	if from == to {
		return nil, nil
	}
	b := make([]byte, to-from)
	n, err := f.File.ReadAt(b, from)
	if err == io.EOF {
		err = nil
	}
	return b[:n], err
}

// errClosed is what a closed file says, which may be open all the same.
func (f *file) errClosed(op string) error {
	return &iofs.PathError{Op: op, Path: f.name, Err: iofs.ErrClosed}
}

// ReadAt implements io.ReaderAt.
func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if f.closed.Load() {
		return 0, f.errClosed("read")
	}
	return f.File.ReadAt(p, off)
}

// WriteAt implements io.WriterAt.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if f.closed.Load() {
		return 0, f.errClosed("write")
	}
	n, err := f.File.WriteAt(p, off)
	return n, f.note(n, err, off, p)
}

// WritevAt implements fs.File.
func (f *file) WritevAt(bufs [][]byte, off int64) (int, error) {
	if f.closed.Load() {
		return 0, f.errClosed("write")
	}
	n, err := f.File.WritevAt(bufs, off)
	return n, f.note(n, err, off, bufs...)
}

// Datasync implements fs.File.
func (f *file) Datasync() error {
	if f.closed.Load() {
		return f.errClosed("datasync")
	}
	if !f.live() || !f.held.Load() && f.copied() == 0 {
		return f.flush()
	}
	return f.journal.Sync([]fs.File{f})
}

// Zero implements fs.File.
func (f *file) Zero(off, n int64) error {
	return f.change("zero", off, func() error { return f.File.Zero(off, n) })
}

// Truncate implements fs.File.
func (f *file) Truncate(size int64) error {
	return f.change("truncate", size, func() error { return f.File.Truncate(size) })
}

// change does something to the file from off on that the journal does not tell of, and sees to it
// that the journal tells of nothing older there.
func (f *file) change(op string, off int64, do func() error) error {
	if f.closed.Load() {
		return f.errClosed(op)
	}
	if off < f.inode.end.Load() {
		t := &f.journal.turn
		t.mu.Lock()
		defer t.mu.Unlock()
		if err := f.journal.checkpoint([]*file{f}, false); err != nil {
			return err
		}
	}
	f.uncopied.Store(true)
	f.mu.Lock()
	f.last.sums = f.last.sums[:0]
	f.mu.Unlock()
	return do()
}

// Size implements fs.File.
func (f *file) Size() (int64, error) {
	if f.closed.Load() {
		return 0, f.errClosed("size")
	}
	return f.File.Size()
}

// Close implements io.Closer.
func (f *file) Close() error {
	if f.closed.Swap(true) {
		return f.errClosed("close")
	}
	var err error
	if f.copied() > 0 && f.live() {
		err = f.journal.settle() // nobody else could tell the journal of what is newer than what it has
	}
	if f.copied() > 0 || f.uncopied.Load() {
		f.inode.unsettled.Store(true)
	}
	if f.held.Load() {
		return err // the checkpoint, which takes that back first and then looks whether the file was closed, closes it
	}
	return errors.Join(err, f.journal.letGo(f))
}
