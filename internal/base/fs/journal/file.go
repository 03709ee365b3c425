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

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// file is an open file.
type file struct {
	fs.File
	journal *FS
	inode   *inode
	// name is the name under which the file was opened.
	name string
	// closed is set once the caller has closed this handle, and gone once the underlying file is
	// closed.
	closed, gone atomic.Bool
	// uncopied is set if a change through this handle is neither in copies nor flushed.
	uncopied atomic.Bool
	// held is set while the journal holds writes made through this handle. The handle stays open
	// until the next checkpoint, so that it sees every writeback error. It is set and cleared with
	// FS.turn held.
	held atomic.Bool
	// covered is how many bytes of copies the flush or record in progress makes durable. Only the
	// goroutine that flushes the file uses it.
	covered int

	mu sync.Mutex
	// copies holds the writes since the last flush, in the encoding of a record.
	copies []byte
	last   lastPage
}

// opened wraps a file that was opened or created.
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

// Map implements fs.Mappable.
func (f *file) Map(size int64) *fs.Mapping { return fs.Map(f.File, size) }

// closeFile closes the underlying file.
func (j *FS) closeFile(f *file) error {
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

// relative returns a file's name for a record, or "" if a record can't name the file.
func (j *FS) relative(f *file) string {
	j.mu.Lock()
	name, below := strings.CutPrefix(f.inode.name, strings.TrimSuffix(j.name(), Name))
	j.mu.Unlock()
	if !below || len(name) > math.MaxUint16 {
		return ""
	}
	return name
}

// copied returns the size of copies in bytes.
func (f *file) copied() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.copies)
}

// take returns the copied writes, and marks them as covered by the flush or record in progress.
func (f *file) take() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.covered = len(f.copies)
	return f.copies
}

// forget drops the copied writes that were made durable.
func (f *file) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.copies = f.copies[:copy(f.copies, f.copies[f.covered:])]
	f.covered = 0
	if b := f.copies; len(b) == 0 && b != nil {
		f.copies = nil
		if cap(b) <= 4*maxShare {
			buffers.Put(&b)
		}
	}
}

// buffers holds the buffers for file.copies. A file with nothing to flush has none.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// live reports whether the journal holds writes to the file.
func (f *file) live() bool { return f.inode.live.Load() }

// unsettled reports whether the file may have unflushed changes that can't be journaled.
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
		return *err // from a concurrent flush
	}
	f.inode.size.Store(size)
	f.inode.unsettled.Store(false)
	if !live { // otherwise the journal still needs the copies, which supersede its writes
		f.forget()
	}
	return nil
}

// datasync flushes a file. Running out of space is as fatal here as any other failure, because the
// data is lost and waiting for space would not help.
func datasync(f fs.File) error { return fs.Lost(f.Datasync()) }

// note records a write that was made, and returns the error for the caller. n is the number of
// bytes written, and err the write's error.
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
		return err // a caller that continues repeats the whole write, and flushes
	}
	if f.live() {
		return f.journal.checkpointNow() // the journal's writes to the file are now outdated
	}
	return nil
}

// copy copies a write for the journal if that is needed. It returns false if the write was not copied.
func (f *file) copy(off int64, bufs [][]byte) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Once an older write has been copied, all newer ones must be.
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
		f.uncopied.Store(true) // the file has grown, and no copy records that
	}
	// A disk writes whole sectors, so a replay must too. Otherwise part of a sector could be
	// combined with a later version of the rest.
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
	zeros := trailingZeros(data)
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

// trailingZeros returns the number of trailing zeros in b, in whole sectors and up to a page. That
// covers the padding of a log's last page. The limit is there because Open has to expand these
// zeros in memory, so further zeros are stored like any other bytes.
func trailingZeros(b []byte) int {
	end := len(b)
	for end > 0 && len(b)-end < pageSize && bytes.Equal(b[end-sectorSize:end], zeroPage[:sectorSize]) {
		end -= sectorSize
	}
	return len(b) - end
}

// lastPage holds the sector hashes of the page with which the last copied write ended. A log
// repeatedly rewrites its last page with a little more data, and the journal needs only the new
// part.
type lastPage struct {
	off  int64
	sums []uint64
}

var hashSeed = maphash.MakeSeed()

// same returns how many leading bytes of a write equal the page's, in whole sectors.
func (p *lastPage) same(off int64, data []byte) int {
	n := 0
	for off == p.off && n < len(p.sums) && n < len(data)/sectorSize &&
		maphash.Bytes(hashSeed, data[n*sectorSize:(n+1)*sectorSize]) == p.sums[n] {
		n++
	}
	return n * sectorSize
}

// keep records a write that was copied. A write of less than a page does not come from a log, and
// has no effect unless it overlaps the recorded page.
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

// rest reads the part of a sector that a write did not change, up to the end of the file.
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

// errClosed returns the error for a closed handle. The underlying file may still be open.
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
	if !f.live() || (!f.held.Load() && f.copied() == 0) {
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

// change runs an operation that is not journaled and that modifies the file from off on. It first
// makes sure that the journal holds no older write to that part.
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
		err = f.journal.checkpointNow() // no other handle could journal these newer writes
	}
	if f.copied() > 0 || f.uncopied.Load() {
		f.inode.unsettled.Store(true)
	}
	if f.held.Load() {
		return err // the checkpoint closes the file: it clears held first, and then checks closed
	}
	return errors.Join(err, f.journal.closeFile(f))
}
