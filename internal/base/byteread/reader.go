package byteread

import (
	"encoding/binary"
	"fmt"
)

// Reader consumes Rest. Once Err is set, it consumes nothing more, and its methods return zeros.
type Reader struct {
	Rest []byte
	// Err is the first error. A decoder may set it too.
	Err error
}

// Fail sets Err, unless it is set.
func (r *Reader) Fail(format string, args ...any) {
	if r.Err == nil {
		r.Err = fmt.Errorf(format, args...)
	}
}

// Take returns the next n bytes without copying them, or nil after an error. n may come from the input.
func (r *Reader) Take(n uint64) []byte {
	if r.Err != nil || n > uint64(len(r.Rest)) {
		r.Fail("expected %d bytes more, found %d", n, len(r.Rest))
		return nil
	}
	taken := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return taken
}

// Fixed is Take for a size that the decoder has bounded. After an error it returns that many zeros.
func (r *Reader) Fixed(n int) []byte {
	if taken := r.Take(uint64(n)); r.Err == nil {
		return taken
	}
	return make([]byte, n)
}

// Byte returns the next byte.
func (r *Reader) Byte() byte { return r.Fixed(1)[0] }

// Uint16 returns the next 16-bit integer.
func (r *Reader) Uint16() uint16 { return binary.LittleEndian.Uint16(r.Fixed(2)) }

// Uint32 returns the next 32-bit integer.
func (r *Reader) Uint32() uint32 { return binary.LittleEndian.Uint32(r.Fixed(4)) }

// Uint64 returns the next 64-bit integer.
func (r *Reader) Uint64() uint64 { return binary.LittleEndian.Uint64(r.Fixed(8)) }

// Uvarint returns the next unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 || r.Err != nil {
		r.Fail("expected a varint, found %d bytes that don't begin with one", len(r.Rest))
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

// End fails if bytes remain, and returns Err.
func (r *Reader) End() error {
	if len(r.Rest) > 0 {
		r.Fail("expected its end, found %d bytes more", len(r.Rest))
	}
	return r.Err
}
