package wire

import (
	"fmt"
	"hash/crc32"
	"io"
	"net"
)

const (
	// copyBytes is the longest slice that is copied after the preceding header instead of becoming
	// a separate buffer. A copy of this size costs less than another iovec.
	copyBytes = 1 << 10
	// keptBytes is the most staging space that a Writer keeps between flushes.
	keptBytes = 1 << 20
	// joinBytes is the length to which pieces are joined for streams other than TCP, such as TLS.
	// TLS makes a record and a system call for each write, and for each joinBytes within it.
	joinBytes = 16 << 10
	// keptBuffers is the largest list of buffers that a Writer keeps between flushes.
	keptBuffers = 16 << 10
)

// Writer writes frames to a stream, many per system call. Append stages frames, and Flush writes
// them. It is not safe for concurrent use.
//
// On a TCP connection, a flush is one writev per 1,024 buffers. On other streams the buffers are
// joined, so that every write except the last is a multiple of joinBytes.
type Writer struct {
	stream io.Writer
	limits Limits
	// staged holds headers and short slices; staged[cut:] is not yet in buffers.
	staged  []byte
	cut     int
	buffers [][]byte
	// flushing is a field so that passing it to the stream allocates nothing.
	flushing net.Buffers
	bytes    int
	joined   []byte
}

// NewWriter writes frames to w. limits are those of the reader at the other end.
func NewWriter(w io.Writer, limits Limits) *Writer {
	return &Writer{stream: w, limits: limits.withDefaults()}
}

// Append stages a frame whose body is the concatenation of the pieces of body. If checked is set,
// the header gets a checksum of the body. Otherwise the body needs its own integrity check. Long
// slices are not copied, so none may change until Flush or Discard has returned. If the frame
// exceeds the limits, Append stages nothing and returns a *FrameError.
func (w *Writer) Append(kind uint8, checked bool, head []byte, body ...[]byte) error {
	h := header{kind: kind}
	var bodyLen uint64
	for _, piece := range body {
		bodyLen += uint64(len(piece))
	}
	if err := w.limits.Check(uint64(len(head)), bodyLen); err != nil {
		return err
	}
	if checked {
		h.flags |= flagBodyChecked
		for _, piece := range body {
			h.bodyCRC = crc32.Update(h.bodyCRC, castagnoli, piece)
		}
	}
	h.headLen, h.bodyLen = uint32(len(head)), uint32(bodyLen)
	w.staged = h.appendTo(w.staged, head)
	w.stage(head)
	for _, piece := range body {
		w.stage(piece)
	}
	w.bytes += HeaderSize + len(head) + int(bodyLen)
	return nil
}

// stage adds a slice, and copies it if it is short. staged may be reallocated as it grows. The
// parts that were already cut from it stay valid in the old array.
func (w *Writer) stage(b []byte) {
	if len(b) <= copyBytes {
		w.staged = append(w.staged, b...)
		return
	}
	w.cutStaged()
	w.buffers = append(w.buffers, b)
}

func (w *Writer) cutStaged() {
	if w.cut < len(w.staged) {
		w.buffers = append(w.buffers, w.staged[w.cut:len(w.staged):len(w.staged)])
		w.cut = len(w.staged)
	}
}

// Staged is the number of bytes that the next Flush writes.
func (w *Writer) Staged() int { return w.bytes }

// Flush writes the staged frames, blocking on the stream, and releases their slices. It wraps the
// stream's error. After an error, some of the data may have been written, so the stream is
// unusable.
func (w *Writer) Flush() error {
	if w.bytes == 0 {
		return nil
	}
	w.cutStaged()
	want := int64(w.bytes)
	n, err := w.write()
	w.Discard()
	if err != nil {
		return fmt.Errorf("wire: writing frames: %d of %d bytes written: %w", n, want, err)
	}
	return nil
}

func (w *Writer) write() (written int64, err error) {
	if _, ok := w.stream.(*net.TCPConn); ok || len(w.buffers) == 1 {
		// Go applies this limit on Unix, but not on Windows, where Wine refuses more.
		const maxBuffers = 1024
		for i := 0; i < len(w.buffers) && err == nil; i += maxBuffers {
			var n int64
			w.flushing = w.buffers[i:min(i+maxBuffers, len(w.buffers))]
			n, err = w.flushing.WriteTo(w.stream)
			written += n
		}
		return written, err
	}
	send := func(b []byte) {
		if len(b) > 0 && err == nil {
			var n int
			n, err = w.stream.Write(b)
			written += int64(n)
		}
	}
	for _, b := range w.buffers {
		if len(w.joined) > 0 {
			n := min(len(b), joinBytes-len(w.joined))
			w.joined, b = append(w.joined, b[:n]...), b[n:]
			if len(w.joined) == joinBytes {
				send(w.joined)
				w.joined = w.joined[:0]
			}
		}
		whole := len(b) / joinBytes * joinBytes
		send(b[:whole])
		w.joined = append(w.joined, b[whole:]...)
	}
	send(w.joined)
	w.joined = w.joined[:0]
	return written, err
}

// Discard drops the staged frames.
func (w *Writer) Discard() {
	clear(w.buffers)
	w.buffers, w.staged, w.flushing = w.buffers[:0], w.staged[:0], nil
	if cap(w.staged) > keptBytes {
		w.staged = nil
	}
	if cap(w.buffers) > keptBuffers {
		w.buffers = nil
	}
	w.cut, w.bytes = 0, 0
}
