package wire

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

const (
	// readBufferBytes is the size of a Reader's buffer.
	readBufferBytes = 64 << 10
	// stepBytes is the most that is allocated for a head or a body before its bytes arrive, so that
	// a false length costs no more than this.
	stepBytes = 1 << 20
)

// Reader reads frames from a stream. It reads ahead, so it must be the stream's only reader. It is
// not safe for concurrent use.
type Reader struct {
	buffered *bufio.Reader
	limits   Limits
	// offset is the stream position of the next byte, and start is that of the last frame read.
	offset int64
	start  int64
	header [HeaderSize]byte
	// rest is the header of the frame whose body Body or Skip has yet to consume.
	rest header
	// pool, if not nil, has memory for the bodies that have no checksum in their frame.
	pool *Pool
}

// NewReader reads frames from r.
func NewReader(r io.Reader, limits Limits) *Reader {
	return &Reader{buffered: bufio.NewReaderSize(r, readBufferBytes), limits: limits.withDefaults()}
}

// SetLimits changes the limits from the next frame on, as after a handshake.
func (r *Reader) SetLimits(limits Limits) { r.limits = limits.withDefaults() }

// SetPool makes the reader allocate unchecked bodies from a pool. Those are records, which their
// receiver copies.
func (r *Reader) SetPool(p *Pool) { r.pool = p }

// Buffered returns the number of bytes that were read ahead. If it is 0, the next call of Next
// reads from the stream.
func (r *Reader) Buffered() int { return r.buffered.Buffered() }

// Offset is where the frame that Next returned last begins in the stream, in bytes from where
// reading began.
func (r *Reader) Offset() int64 { return r.start }

// Next reads the next frame, blocking on the stream. The caller owns the frame's slices. It returns
// io.EOF if the stream ends between two frames, and a *FrameError if the frame is invalid or
// exceeds the limits. Otherwise it wraps the stream's error, which is io.ErrUnexpectedEOF if the
// stream ends within a frame. After an error the reader is unusable.
func (r *Reader) Next() (Frame, error) {
	f, _, err := r.Head()
	if err != nil {
		return Frame{}, err
	}
	if err := r.Body(&f); err != nil {
		return Frame{}, err
	}
	return f, nil
}

// Head is like Next, but stops before the body and returns its size, so that the caller can reserve
// memory for it. Call Body or Skip next.
func (r *Reader) Head() (f Frame, bodyBytes int, err error) {
	r.start = r.offset
	if err := r.fill(r.header[:], "header"); err != nil {
		return Frame{}, 0, err
	}
	h, err := parseHeader(r.header[:], r.limits, r.start)
	if err != nil {
		return Frame{}, 0, err
	}
	f = Frame{Kind: h.kind, BodyChecked: h.flags&flagBodyChecked != 0}
	if f.Head, err = r.grow(nil, int(h.headLen), "head"); err != nil {
		return Frame{}, 0, err
	}
	if sum := headerChecksum(r.header[:], f.Head); sum != h.checksum {
		return Frame{}, 0, &FrameError{
			Part: PartHeadChecksum, Offset: r.start, Expected: uint64(sum), Found: uint64(h.checksum),
		}
	}
	r.rest = h
	return f, int(h.bodyLen), nil
}

// Body reads the body of the frame that Head returned into f, blocking on the stream. It fails as
// Next does.
func (r *Reader) Body(f *Frame) (err error) {
	pool := r.pool
	if f.BodyChecked {
		pool = nil
	}
	if f.Body, err = r.grow(pool, int(r.rest.bodyLen), "body"); err != nil {
		return err
	}
	if f.BodyChecked {
		if sum := crc32.Checksum(f.Body, castagnoli); sum != r.rest.bodyCRC {
			return &FrameError{
				Part: PartBodyChecksum, Offset: r.start, Expected: uint64(sum),
				Found: uint64(r.rest.bodyCRC),
			}
		}
	}
	return nil
}

// Skip discards the body of the frame that Head returned, unchecked, blocking on the stream.
func (r *Reader) Skip() error {
	n, err := r.buffered.Discard(int(r.rest.bodyLen))
	r.offset += int64(n)
	if err == nil {
		return nil
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("wire: skipping the body of a frame at byte %d of the stream: %w", r.offset, err)
}

// grow reads n bytes of the named part. It allocates at most stepBytes ahead of the data, or as
// much as has already arrived.
func (r *Reader) grow(pool *Pool, n int, part string) ([]byte, error) {
	if n == 0 {
		return nil, nil
	}
	buf := pool.Get(min(n, stepBytes))
	have := 0
	for {
		if err := r.fill(buf[have:], part); err != nil {
			return nil, err
		}
		if have = len(buf); have == n {
			return buf, nil
		}
		grown := make([]byte, min(n, 2*have))
		copy(grown, buf)
		buf = grown
	}
}

// fill reads exactly len(b) bytes of the named part.
func (r *Reader) fill(b []byte, part string) error {
	n, err := io.ReadFull(r.buffered, b)
	r.offset += int64(n)
	if err == nil {
		return nil
	}
	if errors.Is(err, io.EOF) {
		if n == 0 && part == "header" {
			return io.EOF
		}
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("wire: reading the %s of a frame at byte %d of the stream: %w", part, r.offset, err)
}
