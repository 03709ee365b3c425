package image

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Sizes in bytes, and the tags that items begin with (docs/internals/format/snapshots.md, "Snapshot encoding").
const (
	headerBytes  = 32
	keyBytes     = 5
	putBytes     = 41
	deleteBytes  = 13
	trailerBytes = 49
	// attributeBytes is the tag and the lengths of an attribute.
	attributeBytes = 9

	tagKey    = 1
	tagPut    = 2
	tagDelete = 3
	tagEnd    = 4
	// tagAttribute marks an attribute. Attributes follow all versions.
	tagAttribute = 5
)

// magic begins a snapshot. Its last byte is the version of the encoding.
const magic = "LKVIMG\x00\x01"

// Header holds the results of an engine's Applied, Revision and Compacted methods at the time a
// snapshot was taken.
type Header struct {
	Applied   statemachine.Index
	Revision  statemachine.Revision
	Compacted statemachine.Revision
}

// Cursor iterates over the versions of an engine's keys, sorted by key and then by revision, both
// ascending. A version is a [statemachine.Event]: either a put with its complete item, or a delete.
// A cursor may return versions that are newer than Header.Revision. It may also return compacted
// versions that the engine has not yet removed. The snapshot that [New] returns omits both kinds.
type Cursor interface {
	// Next returns the next version, or io.EOF. The version's slices are valid until the next call.
	Next() (statemachine.Event, error)
	// Close releases the cursor's resources.
	Close() error
}

// AttributeCursor is a Cursor that also returns the engine's unversioned records (see
// [statemachine.Attribute]).
type AttributeCursor interface {
	Cursor
	// NextAttribute returns the next attribute in ascending key order, or io.EOF. It is called
	// after Next has returned io.EOF. The attribute's slices are valid until the next call.
	NextAttribute() (statemachine.Attribute, error)
}

// New returns a snapshot that encodes head and the data from cursor. Closing the snapshot closes
// the cursor. The cursor is read lazily, during calls of the snapshot's Next method.
func New(head Header, cursor Cursor) statemachine.Image {
	return &encoder{
		head:     head,
		cursor:   cursor,
		retained: retained{head: head, cursor: cursor},
		order:    order{head: head},
		hash:     sha256.New(),
	}
}

// encoder cuts the stream of versions into chunks.
type encoder struct {
	head     Header
	cursor   Cursor
	retained retained
	order    order
	hash     hash.Hash
	buf      []byte // the last chunk returned; reused for the next
	opened   bool   // the header has been written
	// versionsDone is set once only attributes remain.
	versionsDone bool
	err          error // returned by all further calls of Next; io.EOF after the trailer
}

func (e *encoder) Applied() statemachine.Index { return e.head.Applied }

func (e *encoder) Close() error {
	if errors.Is(e.err, errClosed) {
		return nil
	}
	e.err = errClosed
	return e.cursor.Close()
}

// errClosed is returned by Next after Close.
var errClosed = errors.New("image: closed")

func (e *encoder) Next() ([]byte, error) {
	if e.err != nil {
		return nil, e.err
	}
	e.buf = e.buf[:0]
	if !e.opened {
		e.opened = true
		e.buf = appendHeader(e.buf, e.head)
	}
	for len(e.buf) < statemachine.ImageChunkBytes {
		err := e.next()
		if err == io.EOF {
			e.err = io.EOF
			return e.end(), nil
		}
		if err != nil {
			e.err = err
			return nil, err
		}
	}
	e.hash.Write(e.buf)
	return e.buf, nil
}

// next appends the next version or, after the last version, the next attribute. It returns io.EOF
// at the end.
func (e *encoder) next() error {
	if !e.versionsDone {
		ev, err := e.retained.next()
		if err == nil {
			return e.item(ev)
		}
		if err != io.EOF {
			return err
		}
		e.versionsDone = true
	}
	cursor, ok := e.cursor.(AttributeCursor)
	if !ok {
		return io.EOF
	}
	a, err := cursor.NextAttribute()
	if err != nil {
		return err
	}
	e.buf = append(e.buf, tagAttribute)
	e.buf = binary.LittleEndian.AppendUint32(e.buf, uint32(len(a.Key)))
	e.buf = binary.LittleEndian.AppendUint32(e.buf, uint32(len(a.Value)))
	e.buf = append(append(e.buf, a.Key...), a.Value...)
	return nil
}

// item appends a version, preceded by the key if it is the key's first version.
func (e *encoder) item(ev statemachine.Event) error {
	fresh, err := e.order.check(&ev)
	if err != nil {
		return fmt.Errorf("image: the engine's versions are inconsistent: %w", err)
	}
	if fresh {
		e.buf = append(e.buf, tagKey)
		e.buf = binary.LittleEndian.AppendUint32(e.buf, uint32(len(ev.Item.Key)))
		e.buf = append(e.buf, ev.Item.Key...)
	}
	e.buf = appendVersion(e.buf, ev)
	return nil
}

// end appends the trailer, whose hash covers all preceding bytes.
func (e *encoder) end() []byte {
	e.buf = append(e.buf, tagEnd)
	e.buf = binary.LittleEndian.AppendUint64(e.buf, e.order.keys)
	e.buf = binary.LittleEndian.AppendUint64(e.buf, e.order.versions)
	e.hash.Write(e.buf)
	e.buf = e.hash.Sum(e.buf)
	return e.buf
}

func appendHeader(buf []byte, head Header) []byte {
	buf = append(buf, magic...)
	buf = binary.LittleEndian.AppendUint64(buf, uint64(head.Applied))
	buf = binary.LittleEndian.AppendUint64(buf, uint64(head.Revision))
	return binary.LittleEndian.AppendUint64(buf, uint64(head.Compacted))
}

func appendVersion(buf []byte, ev statemachine.Event) []byte {
	if ev.Deleted {
		buf = append(buf, tagDelete)
		buf = binary.LittleEndian.AppendUint64(buf, uint64(ev.Item.Mod))
		return binary.LittleEndian.AppendUint32(buf, ev.Sub)
	}
	buf = append(buf, tagPut)
	buf = binary.LittleEndian.AppendUint64(buf, uint64(ev.Item.Mod))
	buf = binary.LittleEndian.AppendUint32(buf, ev.Sub)
	buf = binary.LittleEndian.AppendUint64(buf, uint64(ev.Item.Create))
	buf = binary.LittleEndian.AppendUint64(buf, ev.Item.Version)
	buf = binary.LittleEndian.AppendUint64(buf, ev.Item.Lease)
	buf = binary.LittleEndian.AppendUint32(buf, uint32(len(ev.Item.Value)))
	return append(buf, ev.Item.Value...)
}

// retained filters a cursor down to the versions that belong in the snapshot, so that the snapshot
// does not depend on how many of the others the engine has removed.
type retained struct {
	head   Header
	cursor Cursor
	// held is the current key's newest version so far at or below the compacted revision. It owns
	// its slices.
	held    statemachine.Event
	holding bool
	// pending is a version that was taken from the cursor but must wait for held.
	pending bool
	waiting statemachine.Event
}

func (r *retained) next() (statemachine.Event, error) {
	for {
		ev, err := r.take()
		if err == io.EOF && r.holding {
			r.holding = false
			return r.held, nil
		}
		if err != nil {
			return statemachine.Event{}, err
		}
		if r.holding && !bytes.Equal(ev.Item.Key, r.held.Item.Key) {
			return r.release(ev), nil
		}
		switch mod := ev.Item.Mod; {
		case mod > r.head.Revision:
		case mod <= r.head.Compacted:
			r.hold(ev)
		case r.holding:
			return r.release(ev), nil
		default:
			return ev, nil
		}
	}
}

// take returns the pending version, or else the cursor's next.
func (r *retained) take() (statemachine.Event, error) {
	if r.pending {
		r.pending = false
		return r.waiting, nil
	}
	return r.cursor.Next()
}

// release returns the held version and makes ev pending. The cursor is not moved meanwhile, so ev
// stays valid.
func (r *retained) release(ev statemachine.Event) statemachine.Event {
	r.waiting, r.pending, r.holding = ev, true, false
	return r.held
}

// hold keeps a copy of a version at or below the compacted revision until it is known to be the
// newest. If the version is a delete, nothing is kept for the key.
func (r *retained) hold(ev statemachine.Event) {
	key := append(r.held.Item.Key[:0], ev.Item.Key...)
	value := append(r.held.Item.Value[:0], ev.Item.Value...)
	r.held = ev
	r.held.Item.Key, r.held.Item.Value = key, value
	r.holding = !ev.Deleted
}
