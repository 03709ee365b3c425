package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An ordinary trim removes whole segments. Trim is exact: it also hides the entries that share a segment
// with the first one to keep. It appends the same trim entry twice in a row
// (docs/internals/format/log.md, "Trim entries"). The pair needs no entry format of its own.

var errTrimLogOnly = fmt.Errorf("%w: a trim", ErrLogOnly)

// Trim removes the entries before first from the log of a group without a state machine.
func (g *Group) Trim(ctx context.Context, first raft.Index) error {
	g = g.current()
	if g.r.opts.Factory != nil {
		return errTrimLogOnly
	}
	if first > g.Committed()+1 {
		last, err := g.Barrier(ctx)
		if err != nil {
			return err
		}
		if first > last+1 {
			return fmt.Errorf("%w: can't trim below index %d, the log ends at %d", config.ErrNotCommitted, first, last)
		}
	}
	for role := (model.RoleState{}); ; {
		g = g.current()
		err := cmp.Or(ctx.Err(), g.usable())
		if err == nil && first > max(g.trimmedTo(), 1) {
			err = g.unlessRetiring(g.tryTrim(ctx, first))
		}
		if !g.mayRetry(err) {
			return err
		}
		if role, err = g.AwaitLeader(ctx, role.Seq); err != nil {
			return err
		}
	}
}

// tryTrim is Trim for the leader that is known now.
func (g *Group) tryTrim(ctx context.Context, first raft.Index) error {
	if err := g.r.checkFence(); err != nil {
		return err
	}
	p := g.r.Node.pendings.Get(raft.KindTrim, raft.AppendTrim(nil, first), 0)
	err := g.mayPropose()
	if err == nil {
		_, err = g.query(ctx, proposeTrim{p, first})
		if err != nil && (ctx.Err() != nil || g.r.Node.Stopping()) {
			return config.Uncertain(err) // the Raft loop may have run the request
		}
	} else if leader, refusal := g.leaderFor(err); refusal != nil {
		err = refusal
	} else {
		p, err = g.forward(p, leader)
	}
	if err == nil {
		_, err = p.WaitOnce(ctx)
	}
	return err
}

// trim proposes a trim that another node has forwarded. It fails if the call is malformed. Receiver.
func (c *remoteCaller) trim(h *callHead, body []byte) (malformed error) {
	r := c.replica
	first, err := raft.DecodeTrim(body)
	if err != nil {
		return fmt.Errorf("a call: %w", err)
	}
	if !r.isSameGroup(c.node, h.fingerprint) || r.opts.Factory != nil {
		c.Answer(model.Proposed{}, &raft.NotLeaderError{})
		return nil
	}
	p := r.Node.pendings.Get(raft.KindTrim, raft.AppendTrim(nil, first), 0)
	p.RemoteCaller = c
	r.tell(proposeTrim{p, first})
	return nil
}

// proposeTrim proposes the pair of entries for p. It bypasses the proposal queue, whose entries are
// refused on a full disk. After an error nothing was done, and p is not completed. Raft loop.
func (d *driver) proposeTrim(p *request.Pending, first raft.Index) error {
	d.takeOutput(nil, nil) // the proposal needs an output of its own
	if err := (&Group{d.r}).mayPropose(); err != nil {
		return err
	}
	if err := d.r.checkFence(); err != nil {
		return err
	}
	if d.r.proposals.Draining.Load() {
		return config.ErrClosed
	}
	// The little space that a full log keeps in reserve is for trims that free a segment.
	if d.ledger.Shortage() != nil && !d.retention.freesSegment(first) {
		return d.r.noSpaceError()
	}
	crc, size := ledger.BodyChecksum(p.Body), raft.RecordSize(len(p.Body))
	p.Batch = &request.Batch{Bodies: [][]byte{p.Body, p.Body}, CRCs: []uint64{crc, crc}, Bytes: 2 * size, Largest: size}
	d.proposer.propose([]*request.Pending{p})
	return nil
}

// freesSegment reports whether a trim to first would remove the oldest segment.
func (rt *retention) freesSegment(first raft.Index) bool {
	second := uint64(rt.ledger.Base().Position)&^(rt.opts.SegmentSize-1) + rt.opts.SegmentSize
	return uint64(rt.ledger.End()) > second && rt.segmentAt(second) < first
}

// First returns the index at which this replica's log begins. Earlier entries have been trimmed,
// either by [Group.Trim] or automatically. First does not block.
func (g *Group) First() raft.Index {
	g = g.current()
	return max(g.r.Ledger.BaseID().Index+1, g.trimmedTo())
}

func (g *Group) trimmedTo() raft.Index { return raft.Index(g.r.progress.trimmedTo.Load()) }

// checkTrimmed returns a *ledger.CompactedError for an entry that Trim has removed, and ErrNotReady for
// one that it may have removed.
func (g *Group) checkTrimmed(index raft.Index) error {
	if g.inDoubt(index) {
		return ErrNotReady
	}
	first := g.trimmedTo()
	if index >= first {
		return nil
	}
	record, err := g.r.Ledger.Record(first)
	if errors.As(err, new(*ledger.CompactedError)) {
		return err // retention has removed even more
	}
	// If the first entry is damaged, only its position is unknown.
	return &ledger.CompactedError{FirstIndex: first, FirstPosition: record.Position}
}
