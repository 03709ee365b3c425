package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An entry's format is set by the last Format entry before it (docs/internals/format.md, "Format entries"). A
// leader appends one for the base format by itself (format_base.go). It appends one for a newer format on
// request, and only if every member has announced support for it. From then on only nodes that support it
// are added, so every member can read every entry.

// Laggard is a member that prevents the group's entry format from being raised; see
// Group.RaiseFormat.
type Laggard struct {
	ID NodeID
	// Knows is the highest entry format that the member supports, or 0 if the leader is not
	// connected to the member.
	Knows uint32
}

// FormatRefusedError reports that a group's entry format was not raised (see [Group.RaiseFormat]).
// Nothing was done.
type FormatRefusedError struct {
	// Asked is the requested entry format. InForce is the group's current entry format.
	Asked, InForce uint32
	// Laggards are the members that do not support the requested format or are unreachable.
	Laggards []Laggard
}

// Error says why the entry format was not raised, and names any members that prevent raising it.
func (e *FormatRefusedError) Error() string {
	var who []string
	for _, l := range e.Laggards {
		if l.Knows == 0 {
			who = append(who, fmt.Sprintf("%s, which is not connected", l.ID))
		} else {
			who = append(who, fmt.Sprintf("%s, which supports formats up to %d", l.ID, l.Knows))
		}
	}
	return fmt.Sprintf("node: entry format %d stays active: "+
		"every member has to support format %d, and these prevent the raise: %s; "+
		"start them with a newer release, or remove them",
		e.InForce, e.Asked, strings.Join(who, "; "))
}

// Format returns the active entry format, as of the last entry that this replica knows to be
// committed. The entry format is a version number that determines what the group's log may contain.
// The leader of a group with a state machine raises it to the highest format that the previous release
// supports. Format does not block.
func (g *Group) Format() uint32 { return g.current().r.committedFormat() }

// RaiseFormat activates a higher entry format (see [Group.Format]), and blocks until the change is
// committed or ctx is done. It works on the leader, and on any replica that can forward writes (see
// AppendOptions.Forward). On the leader, you can pass 0 to select the highest format that this node
// supports. RaiseFormat does nothing if that format or a higher one is already active. It returns
// the highest format that this replica knows to be active, which is at least the requested one.
// Raising the format is permanent: members cannot be downgraded to a LedgerKV release that does not
// support the format.
//
// After ErrUncertain the call can be repeated. After these errors nothing was done:
// *NotLeaderError, *FormatRefusedError, ErrNotAdmitted, ErrClosed, *FailedError, and
// raft.ErrConfigurationPending. ErrConfigurationPending means that a membership change or another
// format change is in progress, or that the leader was only just elected. Retry later in that case.
func (g *Group) RaiseFormat(ctx context.Context, to uint32) (uint32, error) {
	g = g.current()
	if role := g.Role(); to != 0 && g.forwardsTo(role) {
		err := g.raiseOnLeader(ctx, role, to)
		return max(to, g.Format()), err
	}
	if to == 0 {
		to = g.r.node.opts.Format
	}
	if err := g.usable(); err != nil {
		return 0, err
	}
	p := g.r.node.newFormatProposal(to)
	if err := g.ask(ctx, func(d *driver) error { return d.format.raise(p, to) }); err != nil {
		if ctx.Err() != nil || errors.Is(err, ErrClosed) { // the owner may have run the request
			err = uncertain(err)
		}
		return 0, err
	}
	_, err := p.Wait(ctx)
	return max(to, g.Format()), err
}

// raiseOnLeader asks the leader to raise the format. If this replica becomes the leader meanwhile,
// it fails with a *NotLeaderError that names no leader.
func (g *Group) raiseOnLeader(ctx context.Context, role RoleState, to uint32) error {
	for g.forwardsTo(role) {
		if err := errors.Join(g.usable(), g.Serving()); err != nil {
			return err
		}
		p := g.r.node.newFormatProposal(to)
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

// submitFormat asks the owner to raise the format. c is nil for a local caller.
func (r *replica) submitFormat(to uint32, c *remoteCaller) *Pending {
	p := r.node.newFormatProposal(to)
	p.remoteCaller = c
	r.runOnOwner(func(d *driver) {
		if err := d.format.raise(p, to); err != nil {
			p.complete(Proposed{}, err)
		}
	})
	return p
}

// newFormatProposal makes the proposal of a Format entry.
func (n *Node) newFormatProposal(to uint32) *Pending {
	body := binary.LittleEndian.AppendUint32(nil, to)
	return n.newPending(raft.KindFormat, body, ledger.BodyChecksum(body))
}

// raise appends a Format entry, or completes p if the format or a higher one is already active.
// After an error nothing was done, and p is not completed.
func (s *formatState) raise(p *Pending, to uint32) error {
	if failure := s.r.failure.Load(); failure != nil {
		return failure
	}
	if !s.driver.leads() {
		return &raft.NotLeaderError{Leader: s.r.roles.load().Leader}
	}
	inForce := s.ledger.Format()
	switch committed := s.r.committedFormat(); {
	case to <= committed:
		p.complete(Proposed{}, nil)
		return nil
	case committed != inForce:
		return raft.ErrConfigurationPending
	}
	if err := s.core.MayReconfigure(); err != nil {
		return err
	}
	if behind := s.laggards(to); to > s.r.node.baseFormat() && len(behind) > 0 {
		return &FormatRefusedError{Asked: to, InForce: inForce, Laggards: behind}
	}
	s.proposer.propose([]*Pending{p})
	return nil
}

// laggards returns the members of the active configuration that have not announced support for a
// format.
func (s *formatState) laggards(format uint32) (behind []Laggard) {
	automatic := s.r.node.catalog.policy.active.Load()
	for _, m := range s.core.Configuration().Configuration.Members {
		knows := s.r.node.announcedFormat(m.ID)
		// No quorum needs a departed spare. If it returns with an older release, checkPeerFormat refuses it.
		departed := automatic && knows == 0 && !m.Voter && !m.Promote
		if knows < format && !departed {
			behind = append(behind, Laggard{m.ID, knows})
		}
	}
	return behind
}

// tooOld returns why the active format, committed or not, prevents a node from being added, or ""
// if it doesn't.
func (mc *memberChanges) tooOld(id raft.NodeID) string {
	inForce := mc.ledger.Format()
	switch knows := mc.node.announcedFormat(id); {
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

// committedFormat returns the active format as of the last entry that is known to be committed. Any
// goroutine.
func (r *replica) committedFormat() uint32 {
	return r.ledger.FormatAt(raft.Index(r.progress.commit.load()))
}

// checkFormats refuses records that activate a format which this node does not support, because it
// could not read the log after them. Owner.
func (n *Node) checkFormats(records []ledger.Record) error {
	for i := range records {
		if rec := &records[i]; rec.Kind == raft.KindFormat {
			if f := binary.LittleEndian.Uint32(rec.Body); f > n.opts.Format {
				return fmt.Errorf("entry %s: %w", rec.ID, n.newerFormat(f))
			}
		}
	}
	return nil
}

// newerFormat returns the error for a format that this node does not support.
func (n *Node) newerFormat(f uint32) error {
	return fmt.Errorf("it requires entry format %d, and node %s supports only up to format %d: "+
		"upgrade it", f, n.ID(), n.opts.Format)
}

// checkPeerFormat refuses a member that does not support the active format of one of this node's
// groups, which means that it was restarted with an older version. Non-members may connect, as they
// may be members of other groups. Only committed formats count, as other entries may still be
// truncated.
func (ni *nodeIdentity) checkPeerFormat(h transport.Hello) error {
	n := ni.node
	for _, r := range n.replicas() {
		_, member := r.configuration.Load().Configuration.Member(h.Node)
		if f := r.committedFormat(); member && f > h.Format.Max {
			return fmt.Errorf("members of group %q must support the active entry format %d, "+
				"but %s supports only up to format %d: upgrade it",
				r.opts.Name, f, h.Node, h.Format.Max)
		}
	}
	return n.catalog.checkRelease(h)
}

// announcedFormat returns the highest format that a node, possibly this one, has announced. It
// returns 0 while our control link to the node is down.
func (n *Node) announcedFormat(id raft.NodeID) uint32 {
	if id == n.ID() {
		return n.opts.Format
	}
	return n.knownNodes.get(id).format
}

// announcedProtocol returns the highest peer protocol that a node has announced, or 0 while it is
// not connected. Any goroutine.
func (n *Node) announcedProtocol(id raft.NodeID) uint32 {
	return n.knownNodes.get(id).protocol
}

// hasLink reports whether our control link to a peer is up. Any goroutine.
func (n *Node) hasLink(id raft.NodeID) bool { return n.knownNodes.get(id).answered }
