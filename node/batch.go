package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxBatchBytes limits the total size of the log records in a batch, including their headers. A
// batch is the entries of one [Group.Append] call with several bodies.
const maxBatchBytes = 16 << 20

// batch is the part of a proposal that has several entries.
type batch struct {
	bodies [][]byte
	crcs   []uint64
	// bytes is the total size of the records in the log, and largest the size of the largest one.
	bytes, largest uint32
	// places are the locations of the records appended so far. The owner fills them in before an
	// entry can be committed.
	places []place
}

// errPartlyReplaced: entries of a batch were committed, and another leader's replaced the rest.
var errPartlyReplaced = errors.New("a part of the batch was committed, and another leader has replaced the rest")

var errBatchLogOnly = fmt.Errorf("%w: a batch of entries", ErrLogOnly)

// newBatch checks the bodies of a batch, and computes their checksums.
func (g *Group) newBatch(bodies [][]byte) (*batch, error) {
	if len(bodies) == 0 {
		return nil, errors.New("node: expected one entry or more, found none")
	}
	if g.r.opts.Factory != nil {
		return nil, errBatchLogOnly
	}
	b := &batch{bodies: slices.Clone(bodies), crcs: make([]uint64, len(bodies)), places: make([]place, 0, len(bodies))}
	for i, body := range bodies {
		if err := g.checkSize(len(body)); err != nil {
			return nil, fmt.Errorf("entry %d of the batch: %w", i, err)
		}
		size := raft.RecordSize(len(body))
		if b.bytes, b.largest = b.bytes+size, max(b.largest, size); b.bytes > maxBatchBytes {
			return nil, fmt.Errorf("%w: the first %d of %d entries take %d bytes in the log, "+
				"at most %d are possible in a batch",
				ErrTooLarge, i+1, len(bodies), b.bytes, maxBatchBytes)
		}
		b.crcs[i] = ledger.BodyChecksum(body)
	}
	return b, nil
}

// replacedError is the error of a proposal whose last entry was replaced by another leader's. The
// first entries of a batch may have been committed before. REQUIRES: the entry that shows the
// replacement is committed or applied here. Applier, owner, ticker.
func (r *replica) replacedError(w *waiter) error {
	if w.pending.batch == nil {
		return r.notLeaderError()
	}
	first := w.at.Index - raft.Index(len(w.pending.batch.bodies)-1)
	// An installed snapshot raises the applied index before the commit index.
	if first > raft.Index(max(r.progress.commit.load(), r.progress.applied.load())) {
		return r.notLeaderError()
	}
	term, err := r.ledger.TermAt(first)
	switch {
	case err != nil:
		return uncertain(errReplaced)
	case term == w.at.Term:
		return uncertain(errPartlyReplaced)
	}
	return r.notLeaderError()
}

// size returns the total size of a proposal's records in the log, and the size of the largest one.
func (p *Pending) size() (all, largest uint32) {
	if p.batch != nil {
		return p.batch.bytes, p.batch.largest
	}
	all = raft.RecordSize(len(p.body))
	return all, all
}

// cost returns how much of a queue's capacity a proposal uses.
func (p *Pending) cost() int {
	if p.batch != nil {
		return pendingCost + int(p.batch.bytes)
	}
	return pendingCost + len(p.body)
}

// appendEntries adds a proposal's entries to those for the core.
func (p *Pending) appendEntries(to []raft.Entry) []raft.Entry {
	if p.batch == nil {
		return append(to, raft.Entry{Kind: p.kind, Size: raft.RecordSize(len(p.body)), Body: p.body})
	}
	for _, body := range p.batch.bodies {
		to = append(to, raft.Entry{Kind: p.kind, Size: raft.RecordSize(len(body)), Body: body})
	}
	return to
}

// nextChecksum returns the checksum of the entry that is appended next.
func (p *Pending) nextChecksum() uint64 {
	if p.batch != nil {
		return p.batch.crcs[len(p.batch.places)]
	}
	return p.crc
}

// notePlace records an entry's location, and reports whether it was the proposal's last entry.
func (p *Pending) notePlace(at place) bool {
	if p.batch == nil {
		return true
	}
	p.batch.places = append(p.batch.places, at)
	return len(p.batch.places) == len(p.batch.bodies)
}

// appendBodies writes the bodies for the leader.
func (b *batch) appendBodies(dst []byte) []byte {
	dst = slices.Grow(dst, int(b.bytes))
	for _, body := range b.bodies {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(body)))
		dst = append(dst, body...)
	}
	return dst
}

func decodeBodies(b []byte) (bodies [][]byte, err error) {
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

// appendPlaces encodes the entries' locations for the node that forwarded the batch.
func (b *batch) appendPlaces(dst []byte) []byte {
	for _, at := range b.places {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(at.position))
		dst = binary.LittleEndian.AppendUint32(dst, at.length)
	}
	return dst
}

func (b *batch) decodePlaces(from []byte) error {
	if len(from) != placeSize*len(b.bodies) {
		return uncertain(fmt.Errorf("a batch of %d entries was committed, "+
			"and the leader has answered with %d bytes about them", len(b.bodies), len(from)))
	}
	for ; len(from) > 0; from = from[placeSize:] {
		b.places = append(b.places,
			place{raft.Position(binary.LittleEndian.Uint64(from)), binary.LittleEndian.Uint32(from[8:])})
	}
	return nil
}
