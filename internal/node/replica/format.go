package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An entry's format is set by the last Format entry before it (docs/internals/format.md, "Format entries"). A leader
// appends one for the base format by itself (format_base.go). It appends one for a newer format on request or in a new
// cluster, and only if every member has announced support for it. From then on only nodes that support it are added, so
// every member can read every entry.

// Format returns the active entry format, as of the last entry that this replica knows to be committed.
func (g *Group) Format() uint32 { return g.current().r.CommittedFormat() }

// RaiseFormat activates a higher entry format for good, and blocks until that is committed or ctx is done. On the
// leader, 0 selects the highest format that this node supports.
func (g *Group) RaiseFormat(ctx context.Context, to uint32) (uint32, error) {
	g = g.current()
	if role := g.Role(); to != 0 && g.forwardsTo(role) {
		err := g.raiseOnLeader(ctx, role, to)
		return max(to, g.Format()), err
	}
	if to == 0 {
		to = g.r.Node.Opts.Format
	}
	if err := g.usable(); err != nil {
		return 0, err
	}
	p := g.r.Node.newFormatProposal(to)
	if _, err := g.query(ctx, raiseFormat{p, to}); err != nil {
		if ctx.Err() != nil || errors.Is(err, config.ErrClosed) { // the Raft loop may have run the request
			err = config.Uncertain(err)
		}
		return 0, err
	}
	_, err := p.Wait(ctx)
	return max(to, g.Format()), err
}

// raiseOnLeader asks the leader to raise the format. If this replica becomes the leader meanwhile,
// it fails with a *NotLeaderError that names no leader.
func (g *Group) raiseOnLeader(ctx context.Context, role model.RoleState, to uint32) error {
	for g.forwardsTo(role) {
		if err := errors.Join(g.usable(), g.Serving()); err != nil {
			return err
		}
		p := g.r.Node.newFormatProposal(to)
		err := g.r.calls.send(g.r, role.Leader, p)
		if err == nil {
			_, err = p.Wait(ctx)
		}
		if !g.mayRetry(err) {
			return err
		}
		if role, err = g.AwaitLeader(ctx, role.Seq); err != nil {
			return err
		}
	}
	return &raft.NotLeaderError{}
}

// submitFormat asks the Raft loop to raise the format. c is nil for a local caller.
func (r *Replica) submitFormat(to uint32, c *remoteCaller) *request.Pending {
	p := r.Node.newFormatProposal(to)
	if c != nil {
		p.RemoteCaller = c
	}
	r.tell(raiseFormat{p, to})
	return p
}

// newFormatProposal makes the proposal of a Format entry.
func (n *Runtime) newFormatProposal(to uint32) *request.Pending {
	body := binary.LittleEndian.AppendUint32(nil, to)
	return n.pendings.Get(raft.KindFormat, body, ledger.BodyChecksum(body))
}

// raise appends a Format entry, or completes p if the format or a higher one is already active.
// After an error nothing was done, and p is not completed.
func (s *formatState) raise(p *request.Pending, to uint32) error {
	if failure := s.r.Failure.Load(); failure != nil {
		return failure
	}
	if !s.driver.leads() {
		return &raft.NotLeaderError{Leader: s.r.roles.load().Leader}
	}
	inForce := s.ledger.Format()
	switch committed := s.r.CommittedFormat(); {
	case to <= committed:
		p.Complete(model.Proposed{}, nil)
		return nil
	case committed != inForce:
		return raft.ErrConfigurationPending
	}
	if err := s.core.MayReconfigure(); err != nil {
		return err
	}
	if behind := s.laggards(to); to > s.r.Node.baseFormat() && len(behind) > 0 {
		return &model.FormatRefusedError{Asked: to, InForce: inForce, Laggards: behind}
	}
	s.proposer.propose([]*request.Pending{p})
	return nil
}

// laggards returns the members of the active configuration that have not announced support for a
// format.
func (s *formatState) laggards(format uint32) (behind []model.Laggard) {
	automatic := s.r.Node.Self.Automatic.Load()
	for _, m := range s.core.Configuration().Configuration.Members {
		knows := s.r.Node.Links.AnnouncedFormat(m.ID)
		// No quorum needs a departed spare. If it returns with an older release, the handshake refuses it.
		departed := automatic && knows == 0 && !m.Voter && !m.Promote
		if knows < format && !departed {
			behind = append(behind, model.Laggard{ID: m.ID, Knows: knows})
		}
	}
	return behind
}

// tooOld returns why the active format, committed or not, prevents a node from being added, or ""
// if it doesn't.
func (mc *memberChanges) tooOld(id raft.NodeID) string {
	inForce := mc.ledger.Format()
	switch knows := mc.node.Links.AnnouncedFormat(id); {
	case inForce <= mc.node.baseFormat() || knows >= inForce:
		return ""
	case knows == 0:
		return fmt.Sprintf("entry format %d is active, and the node is not connected, so its formats are unknown; "+
			"invite it on this node first", inForce)
	default:
		return fmt.Sprintf("entry format %d is active, and the node supports only up to format %d; "+
			"upgrade it", inForce, knows)
	}
}

// CommittedFormat returns the active format as of the last entry that is known to be committed. Any
// goroutine.
func (r *Replica) CommittedFormat() uint32 {
	return r.Ledger.FormatAt(raft.Index(r.progress.commit.Load()))
}

// checkFormats refuses records that activate a format which this node does not support, because it
// could not read the log after them. Raft loop.
func (n *Runtime) checkFormats(records []ledger.Record) error {
	for i := range records {
		if rec := &records[i]; rec.Kind == raft.KindFormat {
			if f := binary.LittleEndian.Uint32(rec.Body); f > n.Opts.Format {
				return fmt.Errorf("entry %s: %w", rec.ID, n.newerFormat(f))
			}
		}
	}
	return nil
}

// newerFormat returns the error for a format that this node does not support.
func (n *Runtime) newerFormat(f uint32) error {
	return fmt.Errorf("it requires entry format %d, and node %s supports only up to format %d: "+
		"upgrade it", f, n.ID(), n.Opts.Format)
}
