package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// Deprecated names.
const (
	// FormatVersion is the entry format of the first release. Every release of LedgerKV supports this
	// format.
	//
	// Deprecated: use HighestFormat for the highest format that this version supports.
	FormatVersion = 1
	// ImageMade is the former name of SnapshotMade.
	//
	// Deprecated: use SnapshotMade.
	ImageMade = SnapshotMade
	// ImageSent is the former name of SnapshotSent.
	//
	// Deprecated: use SnapshotSent.
	ImageSent = SnapshotSent
	// ImageInstalled is the former name of SnapshotInstalled.
	//
	// Deprecated: use SnapshotInstalled.
	ImageInstalled = SnapshotInstalled
)

// ImageEvent is the former name of SnapshotEvent.
//
// Deprecated: use SnapshotEvent.
type ImageEvent = SnapshotEvent

// ImageBytes is the former name of [Group.SnapshotBytes].
//
// Deprecated: use SnapshotBytes.
func (g *Group) ImageBytes() uint64 { return g.SnapshotBytes() }

// Checksum returns the checksum of an entry's body, for the argument crc of [Group.Submit].
//
// Deprecated: Group.Append computes it.
func Checksum(body []byte) uint64 { return ledger.BodyChecksum(body) }

// ProposeOptions are the options of [Group.ProposeWith] and related methods. Ack corresponds to
// [AppendOptions.Ack], and Anywhere corresponds to [AppendOptions.Forward].
//
// Deprecated: use AppendOptions.
type ProposeOptions struct {
	Ack      Ack
	Anywhere bool
}

// Propose appends one entry to the group's log, and waits for the outcome. It works only on the
// leader.
//
// Deprecated: use Append.
func (g *Group) Propose(ctx context.Context, body []byte) (Proposed, error) {
	return g.ProposeWith(ctx, body, ProposeOptions{})
}

// ProposeAnywhere appends one entry, and can be called on any replica. If the group has a state
// machine, forwarding to the leader requires the machine to implement statemachine.ResultCodec.
//
// Deprecated: use Append with Forward.
func (g *Group) ProposeAnywhere(ctx context.Context, body []byte) (Proposed, error) {
	return g.ProposeWith(ctx, body, ProposeOptions{Anywhere: true})
}

// ProposeWith appends one entry to the group's log, and waits for the acknowledgement that o
// selects.
//
// Deprecated: use Append.
func (g *Group) ProposeWith(ctx context.Context, body []byte, o ProposeOptions) (Proposed, error) {
	g = g.current()
	r, err := g.propose(ctx, o, body)
	return r.Proposed, err
}

// propose is Append, except that without Anywhere it queues the entries even if ctx is done.
func (g *Group) propose(ctx context.Context, o ProposeOptions, bodies ...[]byte) (Receipt, error) {
	if o.Anywhere {
		return g.Append(ctx, AppendOptions{Ack: o.Ack, Forward: true}, bodies...)
	}
	return g.tryAppend(ctx, AppendOptions{Ack: o.Ack}, nil, bodies)
}

// ProposeBatch appends several entries, and returns a Proposed for each entry.
//
// Deprecated: use Append.
func (g *Group) ProposeBatch(ctx context.Context, bodies [][]byte, o ProposeOptions) ([]Proposed, error) {
	g = g.current()
	if g.r.opts.Factory != nil {
		return nil, errBatchLogOnly
	}
	r, err := g.propose(ctx, o, bodies...)
	return entriesOf(r, len(bodies), err)
}

func entriesOf(r Receipt, n int, err error) (all []Proposed, _ error) {
	for i := 0; i < n && err == nil; i++ {
		all = append(all, r.Entry(i))
	}
	return all, err
}

// Submit is like [Group.Propose], but does not wait for the outcome. Pass Checksum(body) as crc.
//
// Deprecated: use Append with Async.
func (g *Group) Submit(body []byte, crc uint64) (*Pending, error) {
	g = g.current()
	return g.start(AppendOptions{Async: true}, nil, body, crc, nil)
}

// SubmitAnywhere is like [Group.ProposeAnywhere], but does not wait for the outcome.
//
// Deprecated: use Append with Forward and Async.
func (g *Group) SubmitAnywhere(body []byte, crc uint64) (*Pending, error) {
	g = g.current()
	return g.start(AppendOptions{Forward: true, Async: true}, nil, body, crc, nil)
}

// SubmitWith is like [Group.ProposeWith], but does not wait for the outcome.
//
// Deprecated: use Append with Async.
func (g *Group) SubmitWith(body []byte, crc uint64, o ProposeOptions) (*Pending, error) {
	g = g.current()
	return g.start(AppendOptions{Ack: o.Ack, Forward: o.Anywhere, Async: true}, nil, body, crc, nil)
}

// SubmitBatch is like [Group.ProposeBatch], but does not wait for the outcome.
//
// Deprecated: use Append with Async.
func (g *Group) SubmitBatch(bodies [][]byte, o ProposeOptions) (*PendingBatch, error) {
	g = g.current()
	b, err := g.newBatch(bodies)
	if err != nil {
		return nil, err
	}
	p, err := g.start(AppendOptions{Ack: o.Ack, Forward: o.Anywhere, Async: true}, nil, nil, 0, b)
	if err != nil {
		return nil, err
	}
	return &PendingBatch{p, b}, nil
}

// PendingBatch is a batch of entries submitted with [Group.SubmitBatch]. Only one goroutine may
// wait for its outcome.
//
// Deprecated: use Receipt.
type PendingBatch struct {
	pending *Pending
	batch   *batch
}

// Wait is like Pending.Wait, but returns one Proposed for each entry of the batch, in order.
func (p *PendingBatch) Wait(ctx context.Context) ([]Proposed, error) {
	last, err := p.pending.Wait(ctx)
	return entriesOf(Receipt{Proposed: last, batch: p.batch}, len(p.batch.crcs), err)
}

// Poll returns the outcome of appending the batch. The second result is false while the append is
// in progress. Poll never blocks.
func (p *PendingBatch) Poll() (out []Proposed, known bool, err error) {
	if _, known, _ = p.pending.Poll(); known {
		out, err = p.Wait(context.Background())
	}
	return out, known, err
}

// Furthest returns the most widely reachable of one or more addresses. For example, it prefers a
// public address to a loopback address.
//
// Deprecated: it is an implementation detail of the server.
func Furthest(addresses ...string) string { return listen.MostReachable(addresses...) }

// SpareFiles estimates how many file descriptors a node leaves for the rest of the process, given
// the node's numbers of peers and groups. The second result is the process's limit on open files.
//
// Deprecated: it is an implementation detail of the server.
func SpareFiles(peers, groups int) (spare, limit int) { return fs.SpareFiles(peers, groups) }
