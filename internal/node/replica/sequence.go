package replica

import (
	"context"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/request"
)

// Sequence appends to a log asynchronously and without holes: an entry is committed only if all earlier entries of the
// sequence are committed before it. Any failed append ends the sequence.
type Sequence struct {
	group *Group
	opts  AppendOptions

	// appending is held during Append, so that the appends are queued in the order of their numbers.
	appending sync.Mutex
	order     *request.SequenceOrder
}

// NewSequence returns a Sequence whose appends use the given options. Async is implied.
func (g *Group) NewSequence(o AppendOptions) *Sequence {
	g = g.current()
	o.Async = true
	return &Sequence{group: g, opts: o, order: request.NewSequenceOrder(g.r.Node.sequences.Add(1))}
}

// Append is an asynchronous [Group.Append] that continues the sequence. It has the same errors, and
// ErrSequenceBroken. In a group with a state machine, it fails with ErrLogOnly.
func (s *Sequence) Append(ctx context.Context, bodies ...[]byte) (request.Receipt, error) {
	s.appending.Lock()
	defer s.appending.Unlock()
	err := s.order.Broken()
	if err != nil {
		return request.Receipt{}, err
	}
	receipt, err := s.append(ctx, bodies)
	if err != nil {
		s.order.Fail(err)
	}
	return receipt, err
}

func (s *Sequence) append(ctx context.Context, bodies [][]byte) (request.Receipt, error) {
	g := s.group
	if g.r.opts.Factory != nil {
		return request.Receipt{}, errSequenceLogOnly
	}
	if err := ctx.Err(); err != nil {
		return request.Receipt{}, err
	}
	return g.tryAppend(ctx, s.opts, s.order, bodies)
}

var errSequenceLogOnly = fmt.Errorf("%w: a sequence of appends", ErrLogOnly)
