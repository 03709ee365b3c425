package node

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/raft"
)

// ErrSequenceBroken means that an earlier append of a [Sequence] has failed or may be lost. Nothing
// was done. Find out from the earlier receipts what the log has, and continue with a new Sequence.
var ErrSequenceBroken = errors.New("node: an earlier append of this sequence has failed or may be lost")

var (
	errSequenceLogOnly = fmt.Errorf("%w: a sequence of appends", ErrLogOnly)
	errLeaderChanged   = fmt.Errorf("%w: the leader changed before it was known to be committed", ErrSequenceBroken)
	errGivenUp         = errors.New("its caller stopped waiting")
)

// Sequence appends to a log asynchronously and without holes: an entry is committed only if all
// earlier entries of the sequence are committed before it. Other callers' entries may lie between
// them.
//
// Any failed append ends the sequence, even one that fails with ErrBusy, so limit the appends that
// you have in flight. A change of leader ends it unless all its entries are known to be committed.
// Later appends then fail with [ErrSequenceBroken].
//
// A Sequence is safe for concurrent use, and need not be closed.
type Sequence struct {
	group *Group
	opts  AppendOptions

	// appending is held during Append, and guards last, the order of the latest append.
	appending sync.Mutex
	last      appendOrder

	mu    sync.Mutex
	state sequenceState
}

// sequenceState is what the outcomes of a sequence's appends have shown.
type sequenceState struct {
	// acked is the highest number that has succeeded, and committed the highest that a quorum has.
	acked, committed uint64
	broken           error
}

// NewSequence returns a Sequence whose appends use the given options. Async is implied.
func (g *Group) NewSequence(o AppendOptions) *Sequence {
	g = g.current()
	o.Async = true
	last := appendOrder{sequence: g.r.node.sequences.Add(1)}
	return &Sequence{group: g, opts: o, last: last}
}

// Append is an asynchronous [Group.Append] that continues the sequence. It has the same errors, and
// ErrSequenceBroken. In a group with a state machine, it fails with ErrLogOnly.
func (s *Sequence) Append(ctx context.Context, bodies ...[]byte) (Receipt, error) {
	s.appending.Lock()
	defer s.appending.Unlock()
	err := s.load().broken
	if err != nil {
		return Receipt{}, err
	}
	receipt, err := s.append(ctx, bodies)
	if err != nil {
		s.fail(err)
	}
	return receipt, err
}

func (s *Sequence) append(ctx context.Context, bodies [][]byte) (Receipt, error) {
	g := s.group
	if g.r.opts.Factory != nil {
		return Receipt{}, errSequenceLogOnly
	}
	if err := ctx.Err(); err != nil {
		return Receipt{}, err
	}
	return g.tryAppend(ctx, s.opts, s, bodies)
}

// next returns the order of the next append, for the leader of term. REQUIRES: appending.
func (s *Sequence) next(term raft.Term) (appendOrder, error) {
	state := s.load()
	if state.committed < s.last.number && term != s.last.term {
		return appendOrder{}, errLeaderChanged
	}
	order := appendOrder{term: term, sequence: s.last.sequence, number: s.last.number + 1}
	if state.acked < s.last.number {
		order.after = s.last.number
	}
	s.last = order
	return order, nil
}

func (s *Sequence) load() sequenceState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// fail ends the sequence.
func (s *Sequence) fail(err error) { s.noteOutcome(0, AckQuorum, err) }

// noteOutcome records the outcome of an append. Any goroutine.
func (s *Sequence) noteOutcome(number uint64, ack Ack, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.state.acked = max(s.state.acked, number)
		if ack != AckLeader {
			s.state.committed = max(s.state.committed, number)
		}
	case s.state.broken != nil:
	case errors.Is(err, ErrSequenceBroken):
		s.state.broken = err
	default: // The cause is not wrapped, as a later append is neither uncertain nor worth retrying.
		s.state.broken = fmt.Errorf("%w: %s", ErrSequenceBroken, err.Error())
	}
}
