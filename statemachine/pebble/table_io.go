package pebble

import (
	"bufio"
	"errors"
	"io"
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble reads and writes tables with a system call for every 4 KiB. Flushes, compactions and long
// scans use buffers of these sizes instead.
const (
	tableWriteBytes = 256 << 10
	tableReadBytes  = 64 << 10
)

var (
	writeBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, tableWriteBytes) }}
	readBuffers  = sync.Pool{New: func() any { return new([tableReadBytes]byte) }}
)

// tableWriter is a table or log that is being written. Pebble only appends to it, and syncs it before use.
type tableWriter struct {
	vfs.File
	buffer *bufio.Writer // nil once the file is closed
	err    error         // why it was closed
}

func newTableWriter(file vfs.File) *tableWriter {
	w := &tableWriter{File: file, buffer: writeBuffers.Get().(*bufio.Writer)}
	w.buffer.Reset(file)
	return w
}

func (w *tableWriter) Write(p []byte) (int, error) {
	if w.buffer == nil {
		return 0, w.err
	}
	return w.buffer.Write(p)
}

func (w *tableWriter) Sync() error { return w.flushAnd(w.File.Sync) }

func (w *tableWriter) SyncData() error { return w.flushAnd(w.File.SyncData) }

func (w *tableWriter) SyncTo(length int64) (full bool, err error) {
	err = w.flushAnd(func() error {
		full, err = w.File.SyncTo(length)
		return err
	})
	return full, err
}

// flushAnd writes the buffer, and then calls next. After a failure it closes the file: Pebble syncs a
// table that it abandons, and leaves it open if that fails, which would keep its disk space in use.
func (w *tableWriter) flushAnd(next func() error) error {
	if w.buffer == nil {
		return w.err
	}
	err := w.buffer.Flush()
	if err == nil {
		err = next()
	}
	if err != nil {
		_ = w.release(err)
	}
	return err
}

func (w *tableWriter) Close() error {
	return w.flushAnd(func() error { return w.release(os.ErrClosed) })
}

// release closes the file if it is open. Later calls fail with cause.
func (w *tableWriter) release(cause error) error {
	if w.buffer == nil {
		return nil
	}
	w.buffer.Reset(nil)
	writeBuffers.Put(w.buffer)
	w.buffer = nil
	w.err = cause
	return w.File.Close()
}

// tableReader is a table that one iterator reads, mostly in order. It is not safe for concurrent use.
type tableReader struct {
	vfs.File
	// buffer is nil until it is needed. It holds the bytes [start, end) of the file.
	buffer     *[tableReadBytes]byte
	start, end int64
	// next is the offset after the last read.
	next int64
}

func (r *tableReader) ReadAt(p []byte, offset int64) (int, error) {
	inOrder := offset == r.next
	r.next = offset + int64(len(p))
	if inOrder && !r.holds(offset, r.next) && len(p) <= tableReadBytes/4 {
		if err := r.fill(offset); err != nil {
			return 0, err
		}
	}
	if r.holds(offset, r.next) {
		return copy(p, r.buffer[offset-r.start:]), nil
	}
	return r.File.ReadAt(p, offset)
}

func (r *tableReader) holds(from, to int64) bool {
	return r.buffer != nil && r.start <= from && to <= r.end
}

func (r *tableReader) fill(offset int64) error {
	if r.buffer == nil {
		r.buffer = readBuffers.Get().(*[tableReadBytes]byte)
	}
	n, err := r.File.ReadAt(r.buffer[:], offset)
	r.start = offset
	r.end = offset + int64(n)
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (r *tableReader) Close() error {
	if r.buffer != nil {
		readBuffers.Put(r.buffer)
		r.buffer = nil
	}
	return r.File.Close()
}
