package request

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An asynchronous append names the term that its caller's replica knew, and a leader refuses it in
// any other term. That keeps the order of one goroutine's appends: the term that a replica knows
// only rises, terms rise along the log, and within a term all appends take the same path, which may
// lose but never reorders them.
//
// An append of a Sequence also names its predecessor, unless that is known to have succeeded. The
// leader refuses it unless it has appended the predecessor in the same term. A log that has an entry
// has all earlier entries of that term, so no later leader can open a hole.

// Order holds the conditions under which a leader may append a proposal. The zero value has none.
type Order struct {
	term raft.Term
	// sequence identifies a Sequence in its process, and number counts its appends from 1.
	sequence, number uint64
	// after is the number that the leader must have appended last for the sequence, or 0.
	after uint64
}

// sequenceID identifies a Sequence in the cluster. boot is 0 for one on the leader itself.
type sequenceID struct{ boot, sequence uint64 }

func (p *Pending) sequenceID() sequenceID {
	id := sequenceID{sequence: p.Order.sequence}
	if p.RemoteCaller != nil {
		_, id.boot = p.RemoteCaller.Origin()
	}
	return id
}

// maxSequences is how many of the most recently used sequences a leader is sure to remember.
const maxSequences = 1 << 14

// SequenceTips holds the number that a leader has appended last for each sequence. Raft loop.
type SequenceTips struct {
	// recent replaces older when it is full.
	recent, older map[sequenceID]uint64
}

func (t *SequenceTips) get(id sequenceID) uint64 { return max(t.recent[id], t.older[id]) }

func (t *SequenceTips) set(id sequenceID, number uint64) {
	if t.recent == nil || len(t.recent) == maxSequences {
		t.older = t.recent
		t.recent = map[sequenceID]uint64{}
	}
	t.recent[id] = number
}

// ErrPreviousMissing means that the leader has refused an append of a sequence, as it would leave a hole.
var ErrPreviousMissing = fmt.Errorf("%w: the leader has no record of the previous append", ErrSequenceBroken)

// RefuseOutOfOrder fails the proposals whose Order is not met, and returns the others. Those
// of sequences must then be appended or refused all together. term is the leader's, and notLeader
// returns the error for a proposal that names another.
func (t *SequenceTips) RefuseOutOfOrder(batch []*Pending, term raft.Term, notLeader func() error) []*Pending {
	inBatch := map[sequenceID]uint64{}
	kept := batch[:0]
	for _, p := range batch {
		if p.Order.term != 0 && p.Order.term != term {
			p.Complete(model.Proposed{}, notLeader())
			continue
		}
		if p.Order.sequence != 0 {
			id := p.sequenceID()
			if p.Order.after != 0 && p.Order.after != max(inBatch[id], t.get(id)) {
				p.Complete(model.Proposed{}, ErrPreviousMissing)
				continue
			}
			inBatch[id] = p.Order.number
		}
		kept = append(kept, p)
	}
	return kept
}

// NoteAppended records that a proposal has got its entries.
func (t *SequenceTips) NoteAppended(p *Pending) {
	if p.Order.sequence != 0 {
		t.set(p.sequenceID(), p.Order.number)
	}
}

// OrderSize is the encoded size of an Order: term 8, sequence 8, number 8, after 8.
const OrderSize = 32

// AppendTo encodes the conditions for the leader. It appends nothing if there are none.
func (o Order) AppendTo(dst []byte) []byte {
	if o.term == 0 {
		return dst
	}
	for _, v := range [...]uint64{uint64(o.term), o.sequence, o.number, o.after} {
		dst = binary.LittleEndian.AppendUint64(dst, v)
	}
	return dst
}

// DecodeOrder is the inverse of AppendTo. REQUIRES: b has OrderSize bytes.
func DecodeOrder(b []byte) Order {
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	return Order{term: raft.Term(field(0)), sequence: field(1), number: field(2), after: field(3)}
}

// OrderInTerm returns the conditions of an asynchronous append outside a sequence.
func OrderInTerm(term raft.Term) Order { return Order{term: term} }

// ErrSequenceBroken means that an earlier append of a sequence has failed or may be lost. Nothing was done.
var ErrSequenceBroken = errors.New("node: an earlier append of this sequence has failed or may be lost")

// sequenceState is what the outcomes of a sequence's appends have shown.
type sequenceState struct {
	// acked is the highest number that has succeeded, and committed the highest that a quorum has.
	acked, committed uint64
	broken           error
}

// Next returns the order of the next append, for the leader of term. Calls must not be concurrent.
func (s *SequenceOrder) Next(term raft.Term) (Order, error) {
	state := s.load()
	if state.committed < s.last.number && term != s.last.term {
		return Order{}, errLeaderChanged
	}
	order := Order{term: term, sequence: s.last.sequence, number: s.last.number + 1}
	if state.acked < s.last.number {
		order.after = s.last.number
	}
	s.last = order
	return order, nil
}

func (s *SequenceOrder) load() sequenceState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// Fail ends the sequence.
func (s *SequenceOrder) Fail(err error) { s.noteOutcome(0, model.AckQuorum, err) }

// noteOutcome records the outcome of an append. Any goroutine.
func (s *SequenceOrder) noteOutcome(number uint64, ack model.Ack, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.state.acked = max(s.state.acked, number)
		if ack != model.AckLeader {
			s.state.committed = max(s.state.committed, number)
		}
	case s.state.broken != nil:
	case errors.Is(err, ErrSequenceBroken):
		s.state.broken = err
	default: // The cause is not wrapped, as a later append is neither uncertain nor worth retrying.
		s.state.broken = fmt.Errorf("%w: %s", ErrSequenceBroken, err.Error())
	}
}

var (
	errLeaderChanged = fmt.Errorf("%w: the leader changed before it was known to be committed", ErrSequenceBroken)
	errGivenUp       = errors.New("its caller stopped waiting")
)

// SequenceOrder numbers the appends of one sequence, and follows their outcomes.
type SequenceOrder struct {
	// last is the order of the latest append.
	last Order

	mu    sync.Mutex
	state sequenceState
}

// NewSequenceOrder begins a sequence, whose id must be unique in its process.
func NewSequenceOrder(id uint64) *SequenceOrder {
	return &SequenceOrder{last: Order{sequence: id}}
}

// Broken returns why the sequence has ended, or nil.
func (s *SequenceOrder) Broken() error { return s.load().broken }
