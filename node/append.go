package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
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
	r, err := g.inner().Append(ctx, replica.AppendOptions(o), bodies...)
	return receiptOf(r), err
}

// MaxBody returns the maximum size of an entry's body in this group, in bytes.
func (g *Group) MaxBody() int { return g.inner().MaxBody() }

// Receipt is the result of [Group.Append].
type Receipt struct {
	// Proposed describes the last entry that the call appended. After an asynchronous Append, this
	// field is empty until you call [Receipt.Wait].
	Proposed
	// Pending is set by an asynchronous Append.
	Pending *Pending
	inner   request.Receipt
}

func receiptOf(r request.Receipt) Receipt {
	return Receipt{Proposed: r.Proposed, Pending: (*Pending)(r.Pending.Handle()), inner: r}
}

// Wait blocks until the outcome of an asynchronous [Group.Append] is known, or ctx is done. Its
// errors are those of Append. After a synchronous Append, Wait returns nil at once. Only one
// goroutine may call Wait.
func (r *Receipt) Wait(ctx context.Context) error {
	if r.Pending == nil {
		return nil
	}
	var err error
	r.Proposed, err = r.Pending.Wait(ctx)
	return err
}

// Entry describes the entry that holds the i-th body passed to [Group.Append], counting from 0.
// Call it only after the append has succeeded.
func (r Receipt) Entry(i int) Proposed {
	r.inner.Proposed = r.Proposed
	return r.inner.Entry(i)
}

// Pending is an asynchronous append in progress. Only one goroutine may use it.
type Pending pendingHandle

// pendingHandle has no exported fields.
type pendingHandle = request.Handle

// Wait blocks until the outcome is known, or ctx is done. Its errors are those of [Group.Append].
func (p *Pending) Wait(ctx context.Context) (Proposed, error) {
	return (*pendingHandle)(p).Pending().Wait(ctx)
}

// Poll returns the outcome without blocking. While the append is in progress, known is false.
func (p *Pending) Poll() (out Proposed, known bool, err error) {
	return (*pendingHandle)(p).Pending().Poll()
}

// Sequence appends to a log asynchronously and without holes: an entry is committed only if all
// earlier entries of the sequence are committed before it. Other callers' entries may lie between
// them.
//
// Any failed append ends the sequence, even one that fails with ErrBusy, so limit the appends that
// you have in flight. A change of leader ends it unless all its entries are known to be committed.
// Later appends then fail with [ErrSequenceBroken].
//
// A Sequence is safe for concurrent use, and need not be closed.
type Sequence struct{ inner *replica.Sequence }

// NewSequence returns a Sequence whose appends use the given options. Async is implied.
func (g *Group) NewSequence(o AppendOptions) *Sequence {
	return &Sequence{g.inner().NewSequence(replica.AppendOptions(o))}
}

// Append is an asynchronous [Group.Append] that continues the sequence. It has the same errors, and
// ErrSequenceBroken. In a group with a state machine, it fails with ErrLogOnly.
func (s *Sequence) Append(ctx context.Context, bodies ...[]byte) (Receipt, error) {
	r, err := s.inner.Append(ctx, bodies...)
	return receiptOf(r), err
}
