package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// AppendOptions configure Group.Append. The public node.AppendOptions documents them, and converts to them.
type AppendOptions struct {
	Ack     model.Ack
	Forward bool
	Async   bool
}

// Append adds one entry for each body to the group's log. By default it blocks until the entries are committed or ctx
// is done.
func (g *Group) Append(ctx context.Context, o AppendOptions, bodies ...[]byte) (request.Receipt, error) {
	if err := ctx.Err(); err != nil {
		return request.Receipt{}, err // once queued, the entries could not be cancelled
	}
	var leaderAt raft.Monotonic
	for role := (model.RoleState{}); ; leaderAt = g.r.Node.Opts.Clock.Monotonic() {
		g = g.current()
		receipt, err := g.tryAppend(ctx, o, nil, bodies)
		err = g.unlessRetiring(err)
		receipt.Timing.NoteLeader(leaderAt)
		if o.Async || !g.mayRetry(err) {
			return receipt, err
		}
		if !o.Forward && (namesLeader(err) || !outcome.AwaitsElection(ctx)) {
			return receipt, err
		}
		if role, err = g.AwaitLeader(ctx, role.Seq); err != nil {
			return request.Receipt{Timing: request.TimingWithoutLeader(g.r.Node.Opts.Clock)}, err
		}
	}
}

// namesLeader reports whether a refusal says which node leads.
func namesLeader(refusal error) bool {
	elsewhere, ok := errors.AsType[*raft.NotLeaderError](refusal)
	return ok && elsewhere.Leader != raft.None
}

// tryAppend is Append for the leader that is known now. s may be nil.
func (g *Group) tryAppend(
	ctx context.Context, o AppendOptions, s *request.SequenceOrder, bodies [][]byte,
) (request.Receipt, error) {
	var p *request.Pending
	var b *request.Batch
	var err error
	if len(bodies) == 1 {
		p, err = g.start(o, s, bodies[0], ledger.BodyChecksum(bodies[0]), nil)
	} else if b, err = g.newBatch(bodies); err == nil {
		p, err = g.start(o, s, nil, 0, b)
	}
	switch {
	case err != nil:
		return request.Receipt{}, err
	case o.Async:
		return p.AsyncReceipt(ctx), nil
	}
	return p.AwaitReceipt(ctx, g.r.Node.Opts.Clock)
}

// start queues one entry or a batch, for the Raft loop or for the leader's link. s may be nil.
func (g *Group) start(
	o AppendOptions, s *request.SequenceOrder, body []byte, crc uint64, b *request.Batch,
) (*request.Pending, error) {
	if err := cmp.Or(g.checkAck(o.Ack), g.checkSize(len(body)), g.r.checkFence()); err != nil {
		return nil, err
	}
	term := g.Role().Term // before the leader is chosen, which may then be newer but not older
	r, leader, err := g.r, raft.None, g.mayPropose()
	if err != nil && o.Forward {
		leader, err = g.leaderFor(err)
	}
	if err != nil {
		return nil, err
	}
	order := request.OrderInTerm(term)
	if s != nil {
		if order, err = s.Next(term); err != nil {
			return nil, err
		}
	}
	p := r.Node.pendings.Get(raft.KindData, body, crc)
	if o.Async {
		p.Order = order
		p.Sequence = s
	}
	p.Ack, p.Batch = o.Ack, b
	if leader != raft.None {
		return g.forward(p, leader)
	}
	wake, err := r.proposals.Push(p)
	if err != nil {
		p.Recycle()
		return nil, err
	}
	if wake {
		r.raftLoop.work.Add(r)
	}
	return p, nil
}

var errBatchLogOnly = fmt.Errorf("%w: a batch of entries", ErrLogOnly)

// errPartlyReplaced: entries of a batch were committed, and another leader's replaced the rest.
var errPartlyReplaced = errors.New("a part of the batch was committed, and another leader has replaced the rest")

// replacedError is the error of a proposal whose last entry was replaced by another leader's. The
// first entries of a batch may have been committed before. REQUIRES: the entry that shows the
// replacement is committed or applied here. Applier, Raft loop, ticker.
func (r *Replica) replacedError(w *request.Waiter) error {
	if w.Pending.Batch == nil {
		return r.notLeaderError()
	}
	first := w.At.Index - raft.Index(w.Pending.Batch.Len()-1)
	// An installed snapshot raises the applied index before the commit index.
	if first > raft.Index(max(r.progress.commit.Load(), r.progress.applied.Load())) {
		return r.notLeaderError()
	}
	term, err := r.Ledger.TermAt(first)
	switch {
	case err != nil:
		return config.Uncertain(errReplaced)
	case term == w.At.Term:
		return config.Uncertain(errPartlyReplaced)
	}
	return r.notLeaderError()
}

// newBatch checks that the group accepts a batch of these bodies, and returns it.
func (g *Group) newBatch(bodies [][]byte) (*request.Batch, error) {
	if len(bodies) > 0 && g.r.opts.Factory != nil {
		return nil, errBatchLogOnly
	}
	return request.NewBatch(bodies, g.checkSize)
}

// Reasons why an outcome is uncertain.
var (
	errReplaced = errors.New("a snapshot took the place of the log at its index")
	errRemoved  = errors.New("this node was removed from the group, and will not learn the outcome")
)
