package request

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxBatchBytes limits the total size of the log records in a batch, including their headers. A
// batch is the entries of one Group.Append call with several bodies.
const maxBatchBytes = 16 << 20

// Batch is the part of a proposal that has several entries.
type Batch struct {
	Bodies [][]byte
	CRCs   []uint64
	// Bytes is the total size of the records in the log, and Largest the size of the largest one.
	Bytes, Largest uint32
	// places are the locations of the records appended so far. The Raft loop fills them in before an
	// entry can be committed.
	places []Place
}

// NewBatch checks the bodies of a batch, and computes their checksums.
func NewBatch(bodies [][]byte, checkSize func(bytes int) error) (*Batch, error) {
	if len(bodies) == 0 {
		return nil, errors.New("node: expected one entry or more, found none")
	}
	b := &Batch{Bodies: slices.Clone(bodies), CRCs: make([]uint64, len(bodies)), places: make([]Place, 0, len(bodies))}
	for i, body := range bodies {
		if err := checkSize(len(body)); err != nil {
			return nil, fmt.Errorf("entry %d of the batch: %w", i, err)
		}
		size := raft.RecordSize(len(body))
		if b.Bytes, b.Largest = b.Bytes+size, max(b.Largest, size); b.Bytes > maxBatchBytes {
			return nil, fmt.Errorf("%w: the first %d of %d entries take %d bytes in the log, "+
				"at most %d are possible in a batch",
				config.ErrTooLarge, i+1, len(bodies), b.Bytes, maxBatchBytes)
		}
		b.CRCs[i] = ledger.BodyChecksum(body)
	}
	return b, nil
}

// Size returns the total size of a proposal's records in the log, and the size of the largest one.
func (p *Pending) Size() (all, largest uint32) {
	if p.Batch != nil {
		return p.Batch.Bytes, p.Batch.Largest
	}
	all = raft.RecordSize(len(p.Body))
	return all, all
}

// Cost returns how much of a queue's capacity a proposal uses.
func (p *Pending) Cost() int {
	if p.Batch != nil {
		return pendingCost + int(p.Batch.Bytes)
	}
	return pendingCost + len(p.Body)
}

// AppendEntries adds a proposal's entries to those for the core.
func (p *Pending) AppendEntries(to []raft.Entry) []raft.Entry {
	if p.Batch == nil {
		return append(to, raft.Entry{Kind: p.Kind, Size: raft.RecordSize(len(p.Body)), Body: p.Body})
	}
	for _, body := range p.Batch.Bodies {
		to = append(to, raft.Entry{Kind: p.Kind, Size: raft.RecordSize(len(body)), Body: body})
	}
	return to
}

// NextChecksum returns the checksum of the entry that is appended next.
func (p *Pending) NextChecksum() uint64 {
	if p.Batch != nil {
		return p.Batch.CRCs[len(p.Batch.places)]
	}
	return p.crc
}

// NotePlace records an entry's location, and reports whether it was the proposal's last entry.
func (p *Pending) NotePlace(at Place) bool {
	if p.Batch == nil {
		return true
	}
	p.Batch.places = append(p.Batch.places, at)
	return len(p.Batch.places) == len(p.Batch.Bodies)
}

// AppendBodies writes the bodies for the leader.
func (b *Batch) AppendBodies(dst []byte) []byte {
	dst = slices.Grow(dst, int(b.Bytes))
	for _, body := range b.Bodies {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(body)))
		dst = append(dst, body...)
	}
	return dst
}

// DecodeBodies is the inverse of [Batch.AppendBodies].
func DecodeBodies(b []byte) (bodies [][]byte, err error) {
	for len(b) > 0 {
		if len(b) < 4 || uint64(len(b)-4) < uint64(binary.LittleEndian.Uint32(b)) {
			return nil, fmt.Errorf("a call: an entry of a batch runs past the end, with %d bytes left", len(b))
		}
		end := 4 + int(binary.LittleEndian.Uint32(b))
		bodies, b = append(bodies, b[4:end:end]), b[end:]
	}
	return bodies, nil
}

// placeSize is the encoded size of an entry's location in an answer: position 8, length 4.
const placeSize = 12

// AppendPlaces encodes the entries' locations for the node that forwarded the batch.
func (b *Batch) AppendPlaces(dst []byte) []byte {
	for _, at := range b.places {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(at.Position))
		dst = binary.LittleEndian.AppendUint32(dst, at.Length)
	}
	return dst
}

// DecodePlaces is the inverse of [Batch.AppendPlaces].
func (b *Batch) DecodePlaces(from []byte) error {
	if len(from) != placeSize*len(b.Bodies) {
		return config.Uncertain(fmt.Errorf("a batch of %d entries was committed, "+
			"and the leader has answered with %d bytes about them", len(b.Bodies), len(from)))
	}
	for ; len(from) > 0; from = from[placeSize:] {
		b.places = append(b.places,
			Place{raft.Position(binary.LittleEndian.Uint64(from)), binary.LittleEndian.Uint32(from[8:])})
	}
	return nil
}

// Len returns the number of entries.
func (b *Batch) Len() int { return len(b.Bodies) }
