package image

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// ErrFormat means that the input is not a snapshot, or uses an encoding that this release does not
// support.
var ErrFormat = errors.New("image: unknown encoding")

// CorruptError reports that a snapshot is damaged. Discard anything that was restored from it, and
// fetch another snapshot.
type CorruptError struct {
	// Chunk is the number of the chunk in which the damage was detected, starting at 0. Offset is
	// the byte offset that the Reader had reached in that chunk.
	Chunk, Offset int
	// Err says what was expected and what was found. It wraps io.ErrUnexpectedEOF if the input ends
	// before the snapshot's last chunk.
	Err error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("image: corrupt at chunk %d, offset %d: %v", e.Chunk, e.Offset, e.Err)
}

// Unwrap returns Err.
func (e *CorruptError) Unwrap() error { return e.Err }

// Reader decodes a snapshot from its chunks, and validates the snapshot's structure and hash. The
// data that a Reader returns is fully verified only once Next has returned io.EOF.
type Reader struct {
	src    statemachine.ChunkSource
	head   Header
	order  order
	hash   backgroundHash
	chunk  []byte
	at     int    // offset in chunk of the next unread byte
	number int    // of chunk; -1 before the first
	key    []byte // the current key; a copy, because a key's versions may span chunks
	keyed  bool   // key has been read
	bare   bool   // no version of key has been read yet
	err    error  // returned by all further calls of Next
	// attribute is the callback set by OnAttribute, or nil. attributeKey is the last attribute's key.
	attribute    func(statemachine.Attribute) error
	attributeKey []byte
	attributes   uint64
}

// NewReader returns a Reader for the snapshot in src. It reads the snapshot's header from the first
// chunk. It can fail with ErrFormat, a *CorruptError, or an error from src.
//
// If src has a method SkipDigest(), as snapshot.Reader does, NewReader calls that method before
// reading. The call tells src not to hash the chunks, because the returned Reader verifies their
// hash itself.
func NewReader(src statemachine.ChunkSource) (*Reader, error) {
	if s, ok := src.(interface{ SkipDigest() }); ok {
		s.SkipDigest()
	}
	r := &Reader{src: src, hash: backgroundHash{hash: sha256.New()}, number: -1}
	if err := r.load(); err != nil {
		return nil, err
	}
	if len(r.chunk) < headerBytes || string(r.chunk[:len(magic)]) != magic {
		return nil, fmt.Errorf("%w: expected it to begin with %q, found %q",
			ErrFormat, magic, r.chunk[:min(len(magic), len(r.chunk))])
	}
	r.head = Header{
		Applied:   statemachine.Index(binary.LittleEndian.Uint64(r.chunk[8:])),
		Revision:  statemachine.Revision(binary.LittleEndian.Uint64(r.chunk[16:])),
		Compacted: statemachine.Revision(binary.LittleEndian.Uint64(r.chunk[24:])),
	}
	if r.head.Compacted > r.head.Revision {
		return nil, r.corrupt("compacted revision %d is above revision %d", r.head.Compacted, r.head.Revision)
	}
	r.order.head = r.head
	r.at = headerBytes
	return r, nil
}

// Header returns the snapshot's header.
func (r *Reader) Header() Header { return r.head }

// OnAttribute makes Next call fn for each [statemachine.Attribute], in ascending key order. In a
// snapshot, the attributes are stored after all versions of keys, so fn runs during the final call
// of Next. An attribute's slices are valid only until fn returns. If fn fails, Next returns fn's
// error.
func (r *Reader) OnAttribute(fn func(statemachine.Attribute) error) { r.attribute = fn }

// Next returns the next version (a put or delete of a key), sorted by key and then by revision,
// both ascending. After the last version, Next verifies the whole snapshot and returns io.EOF. The
// version's slices are valid until the next call. Next returns a *CorruptError if the snapshot is
// damaged. It also passes on errors from the chunk source and from the OnAttribute callback.
func (r *Reader) Next() (ev statemachine.Event, err error) {
	if r.err == nil {
		r.err = r.next(&ev)
	}
	if r.err != nil {
		return statemachine.Event{}, r.err
	}
	return ev, nil
}

// next decodes the next version into ev, which is zero.
func (r *Reader) next(ev *statemachine.Event) error {
	for {
		if r.at == len(r.chunk) {
			r.hash.write(r.chunk)
			if err := r.load(); err != nil {
				return err
			}
		}
		switch tag := r.chunk[r.at]; tag {
		case tagKey:
			if err := r.readKey(); err != nil {
				return err
			}
		case tagPut, tagDelete:
			return r.readVersion(ev, tag == tagDelete)
		case tagAttribute:
			if err := r.readAttribute(); err != nil {
				return err
			}
		case tagEnd:
			return r.readEnd()
		default:
			return r.corrupt("unknown tag %d", tag)
		}
	}
}

// load gets the next chunk.
func (r *Reader) load() error {
	chunk, err := r.src.Next()
	r.number, r.at = r.number+1, 0
	if err == io.EOF {
		r.chunk = nil
		return &CorruptError{Chunk: r.number, Err: fmt.Errorf("expected a chunk: %w", io.ErrUnexpectedEOF)}
	}
	if err != nil {
		return err
	}
	r.chunk = chunk
	if len(chunk) == 0 {
		return r.corrupt("empty chunk")
	}
	return nil
}

// take returns the next n bytes of the chunk. No item is split between chunks.
func (r *Reader) take(n int) ([]byte, error) {
	if left := len(r.chunk) - r.at; left < n {
		return nil, r.corrupt("expected %d bytes, found %d", n, left)
	}
	b := r.chunk[r.at : r.at+n : r.at+n]
	r.at += n
	return b, nil
}

// takeLong is take for a length that was read from the snapshot.
func (r *Reader) takeLong(n uint32) ([]byte, error) {
	if left := len(r.chunk) - r.at; uint64(n) > uint64(left) {
		return nil, r.corrupt("expected %d bytes, found %d", n, left)
	}
	return r.take(int(n))
}

func (r *Reader) readKey() error {
	if r.bare {
		return r.corrupt("key %q has no version", logging.ShortKey(r.key))
	}
	if r.attributes > 0 {
		return r.corrupt("a key after an attribute")
	}
	b, err := r.take(keyBytes)
	if err != nil {
		return err
	}
	key, err := r.takeLong(binary.LittleEndian.Uint32(b[1:]))
	if err != nil {
		return err
	}
	if r.keyed && string(key) == string(r.key) {
		return r.corrupt("key %q comes twice", logging.ShortKey(key))
	}
	r.key = append(r.key[:0], key...)
	r.keyed, r.bare = true, true
	return nil
}

func (r *Reader) readVersion(ev *statemachine.Event, deleted bool) error {
	if !r.keyed || r.attributes > 0 {
		return r.corrupt("a version without a key")
	}
	size := putBytes
	if deleted {
		size = deleteBytes
	}
	b, err := r.take(size)
	if err != nil {
		return err
	}
	ev.Sub = binary.LittleEndian.Uint32(b[9:])
	ev.Deleted = deleted
	ev.Item.Key = r.key
	ev.Item.Mod = statemachine.Revision(binary.LittleEndian.Uint64(b[1:]))
	if !deleted {
		ev.Item.Create = statemachine.Revision(binary.LittleEndian.Uint64(b[13:]))
		ev.Item.Version = binary.LittleEndian.Uint64(b[21:])
		ev.Item.Lease = binary.LittleEndian.Uint64(b[29:])
		if ev.Item.Value, err = r.takeLong(binary.LittleEndian.Uint32(b[37:])); err != nil {
			return err
		}
	}
	if _, err := r.order.check(ev); err != nil {
		return r.corrupt("%w", err)
	}
	r.bare = false
	return nil
}

// readAttribute reads an attribute and passes it to the callback, if there is one.
func (r *Reader) readAttribute() error {
	if r.bare {
		return r.corrupt("key %q has no version", logging.ShortKey(r.key))
	}
	b, err := r.take(attributeBytes)
	if err != nil {
		return err
	}
	key, err := r.takeLong(binary.LittleEndian.Uint32(b[1:]))
	if err != nil {
		return err
	}
	value, err := r.takeLong(binary.LittleEndian.Uint32(b[5:]))
	if err != nil {
		return err
	}
	if r.attributes > 0 && string(key) <= string(r.attributeKey) {
		return r.corrupt("attribute %q comes after %q, expected ascending keys", key, r.attributeKey)
	}
	r.attributeKey = append(r.attributeKey[:0], key...)
	r.attributes++
	if r.attribute == nil {
		return nil
	}
	return r.attribute(statemachine.Attribute{Key: key, Value: value})
}

// readEnd checks the trailer and that nothing follows it. It returns io.EOF on success.
func (r *Reader) readEnd() error {
	if r.bare {
		return r.corrupt("key %q has no version", logging.ShortKey(r.key))
	}
	b, err := r.take(trailerBytes)
	if err != nil {
		return err
	}
	keys, versions := binary.LittleEndian.Uint64(b[1:]), binary.LittleEndian.Uint64(b[9:])
	if keys != r.order.keys || versions != r.order.versions {
		return r.corrupt("expected %d keys and %d versions, found %d and %d",
			keys, versions, r.order.keys, r.order.versions)
	}
	r.hash.write(r.chunk[:r.at-sha256.Size])
	if sum := r.hash.sum(); string(sum) != string(b[17:]) {
		return r.corrupt("expected hash %x, found %x", b[17:], sum)
	}
	if r.at != len(r.chunk) {
		return r.corrupt("%d bytes after the end", len(r.chunk)-r.at)
	}
	switch _, err := r.src.Next(); err {
	case io.EOF:
		return io.EOF
	case nil:
		return &CorruptError{Chunk: r.number + 1, Err: errors.New("a chunk after the end")}
	default:
		return err
	}
}

func (r *Reader) corrupt(format string, args ...any) error {
	return &CorruptError{Chunk: r.number, Offset: r.at, Err: fmt.Errorf(format, args...)}
}
