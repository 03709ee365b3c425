package node

import (
	"cmp"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// AppendOptions configure Group.Append. With the zero value, Append works only on the leader and
// waits until a quorum has the entries.
type AppendOptions struct {
	// Ack selects which nodes must flush the entries. Stores and your own state machines accept
	// only AckQuorum.
	Ack Ack
	// Forward lets Append be called on any replica. A follower sends the entries to the leader.
	// Append then also waits until the follower has applied the entries, unless Ack is AckLeader.
	// While no leader can be reached, a synchronous Append waits. If ctx is done during the wait
	// for a leader, Append fails with *NotLeaderError.
	//
	// Append also fails with *NotLeaderError if it would have to forward, and the group's state
	// machine does not implement statemachine.ResultCodec.
	Forward bool
	// Async makes Append return as soon as the entries are queued; Receipt.Wait returns the
	// outcome. The entries of one goroutine are in the log in the order of its calls, also with
	// Forward and across a change of leader. To that end, only the currently known leader may append
	// them: they fail with *NotLeaderError if it is replaced first.
	//
	// A queued entry can still be refused while later ones are committed; a [Sequence] prevents
	// that. Do not modify the bodies that you passed to Append until the outcome is known or Wait
	// has returned.
	Async bool
}

// Receipt is the result of Group.Append.
type Receipt struct {
	// Proposed describes the last entry that the call appended. After an asynchronous Append, this
	// field is empty until you call [Receipt.Wait].
	Proposed
	// Pending is set by an asynchronous Append. Call [Pending.Poll] to check the outcome without
	// blocking.
	Pending *Pending
	// Timing records how long each phase of a synchronous Append took. It is set even if Append
	// fails while waiting for a leader or for the outcome.
	Timing Timing
	batch  *batch
}

// Wait blocks until the outcome of an asynchronous [Group.Append] is known, or ctx is done. Its
// errors are those of Append. After a synchronous Append, Wait returns nil at once. Only one
// goroutine may call Wait.
func (r *Receipt) Wait(ctx context.Context) (err error) {
	if r.Pending != nil {
		r.Proposed, err = r.Pending.Wait(ctx)
	}
	return err
}

// Entry describes the entry that holds the i-th body passed to [Group.Append], counting from 0.
// Call it only after the append has succeeded.
func (r Receipt) Entry(i int) Proposed {
	if r.batch == nil && i == 0 {
		return r.Proposed
	}
	out, places := r.Proposed, r.batch.places
	out.Index -= raft.Index(len(places) - 1 - i)
	out.Position, out.Length = places[i].position, places[i].length
	return out
}

// Append adds one entry for each body to the group's log. By default it blocks until the entries
// are committed or ctx is done. In a store or your own state machine, it also waits until they are
// applied. Unless o.Async is set, you may reuse the bodies once Append returns. With AckAll, ctx may
// end while the entries are committed but some voter has yet to flush them. An Append on the leader
// then succeeds, and the receipt's Ack is AckQuorum.
//
// If this replica loses its leader, or stops being the leader, an append waits for its outcome until
// ctx's deadline. Without a deadline, it fails with ErrUncertain after at most five times
// Options.ElectionTimeout. With o.Forward, an append that no leader has received waits for one until
// ctx is done, so set a deadline. An append without a deadline also fails with ErrUncertain if this
// node's disk hangs while the other replicas commit it.
//
// Several bodies form a batch. Logs accept batches, but stores and your own state machines do not.
// The entries of a batch are consecutive, and Append reports one outcome for all of them. A batch
// is not atomic: a crash or a leader change can leave its first entries committed and the rest
// lost. Append then returns ErrUncertain.
//
// ErrUncertain means that the outcome is unknown. Check for ErrUncertain first, because it can wrap
// one of the other errors. After any other error nothing was done. Those errors include ErrBusy,
// *NotLeaderError, ErrTooLarge (above [Group.MaxBody], or 16 MiB for a batch), ErrLogOnly, ErrDiskFull,
// ErrNotAdmitted, ErrStateLost, ErrBehind, ErrOtherCluster, ErrClosed, *FailedError and ctx's error.
func (g *Group) Append(ctx context.Context, o AppendOptions, bodies ...[]byte) (Receipt, error) {
	if err := ctx.Err(); err != nil {
		return Receipt{}, err // once queued, the entries could not be cancelled
	}
	var leaderAt raft.Monotonic
	for role := (RoleState{}); ; leaderAt = g.r.node.opts.Clock.Monotonic() {
		g = g.current()
		receipt, err := g.tryAppend(ctx, o, nil, bodies)
		err = g.unlessRetiring(err)
		receipt.Timing.leaderAt = leaderAt
		if o.Async || !g.mayRetry(err) {
			return receipt, err
		}
		if !o.Forward && (namesLeader(err) || !outcome.AwaitsElection(ctx)) {
			return receipt, err
		}
		if role, err = g.AwaitLeader(ctx, role.Seq); err != nil {
			return Receipt{Timing: Timing{node: g.r.node, stage: awaitingLeader}}, err
		}
	}
}

// namesLeader reports whether a refusal says which node leads.
func namesLeader(refusal error) bool {
	elsewhere, ok := errors.AsType[*raft.NotLeaderError](refusal)
	return ok && elsewhere.Leader != raft.None
}

// tryAppend is Append for the leader that is known now. s may be nil.
func (g *Group) tryAppend(ctx context.Context, o AppendOptions, s *Sequence, bodies [][]byte) (r Receipt, err error) {
	var p *Pending
	if len(bodies) == 1 {
		p, err = g.start(o, s, bodies[0], ledger.BodyChecksum(bodies[0]), nil)
	} else if r.batch, err = g.newBatch(bodies); err == nil {
		p, err = g.start(o, s, nil, 0, r.batch)
	}
	if err != nil {
		return r, err
	}
	if o.Async {
		p.wait.Begin(ctx) // The caller may be waiting for an earlier append when the leader is lost.
		r.Pending = p
		return r, nil
	}
	r.Proposed, err = p.Wait(ctx)
	r.Timing = Timing{node: g.r.node, batch: p.times.Load(), stage: queuedHere}
	if p.call != nil {
		r.Timing.stage = forwardedToLeader
	}
	if p.finished {
		p.recycle()
	}
	return r, err
}

// start queues one entry or a batch, for the owner or for the leader's link. s may be nil.
func (g *Group) start(o AppendOptions, s *Sequence, body []byte, crc uint64, b *batch) (*Pending, error) {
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
	order := appendOrder{term: term}
	if s != nil {
		if order, err = s.next(term); err != nil {
			return nil, err
		}
	}
	p := r.node.newPending(raft.KindData, body, crc)
	if o.Async {
		p.order = order
		p.sequence = s
	}
	p.ack, p.batch = o.Ack, b
	if leader != raft.None {
		return g.forward(p, leader)
	}
	wake, err := r.proposals.push(p)
	if err != nil {
		p.recycle()
		return nil, err
	}
	if wake {
		if r.yield.concurrentWriters.Load() {
			r.yield.yieldToCallers()
		}
		r.owner.work.add(r)
	}
	return p, nil
}
