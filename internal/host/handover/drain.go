package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// drainPoll is how often Await checks whether the node still leads.
const drainPoll = 50 * time.Millisecond

// drainCheckTimeouts is how long Check waits for a leader's verdict, in election timeouts of at least a second.
const drainCheckTimeouts = 5

// Drain has the steps of kv.Host.Drain.
type Drain struct {
	Node   *instance.Node
	Groups *hosted.List
	// ElectionTimeout is that of the node's options.
	ElectionTimeout time.Duration
}

// Begin makes the node decline leadership, unless a group needs the node. Call Check first, so that a node that is
// needed never declines.
func (d Drain) Begin(ctx context.Context) error {
	if d.Node.DeclinesLeadership() {
		return nil
	}
	d.Node.DeclineLeadership(true)
	err := d.Check(ctx) // Another node may have passed the first check at the same time.
	if err != nil {
		d.Node.DeclineLeadership(false)
	}
	return err
}

// Await blocks until the node leads no group that another node could lead.
func (d Drain) Await(ctx context.Context) error {
	for {
		groups := d.Node.Groups()
		i := slices.IndexFunc(groups, func(g *replica.Group) bool {
			return g.Role().Role == raft.Leader && !d.placedAlone(g)
		})
		if i < 0 {
			return nil
		}
		if err := clock.Sleep(ctx, drainPoll); err != nil {
			return fmt.Errorf("kv: the node is drained, but still leads group %q: %w", groups[i].Name(), err)
		}
	}
}

// Check fails unless every group keeps a majority without this node.
func (d Drain) Check(ctx context.Context) error {
	for _, g := range d.Node.Groups() {
		self, _ := g.Members().Configuration.Member(d.Node.ID())
		if (!self.Voter && !self.WasVoter) || g.Role().Err != nil || d.placedAlone(g) {
			continue
		}
		if err := d.checkStop(ctx, g); err != nil {
			return errors.Join(ctx.Err(), fmt.Errorf("kv: can't drain, because group %q needs this node: %w: %w",
				g.Name(), fault.Reason(err), node.ErrNotReady))
		}
	}
	return nil
}

// checkStop asks a group's leader whether it can do without this node.
func (d Drain) checkStop(ctx context.Context, g *replica.Group) error {
	members := g.Members().Configuration
	if len(members.Members) == 1 {
		return errors.New("it has no other member")
	}
	ctx, cancel := context.WithTimeout(ctx, drainCheckTimeouts*max(d.ElectionTimeout, time.Second))
	defer cancel()
	err := g.CheckMemberChanges(ctx, []raft.MemberChange{{Kind: raft.StopMember, ID: d.Node.ID()}})
	if !errors.As(err, new(*raft.ChangeError)) || ctx.Err() != nil {
		return err
	}
	// A leader refuses every check if it has never met a member whose directory the configuration lacks.
	// This node's connections have to do then.
	for _, voters := range [][]node.NodeID{members.Voters(), members.Outgoing()} {
		connected := slices.DeleteFunc(d.Node.Peers(), func(p node.PeerState) bool {
			return !p.Connected || !p.Heard || !slices.Contains(voters, p.ID)
		})
		if slices.Contains(voters, d.Node.ID()) && len(connected) <= len(voters)/2 {
			return fmt.Errorf("only %d others of its %d voters are connected", len(connected), len(voters))
		}
	}
	return nil
}

// placedAlone reports whether a group was created at run time and has one member, so that no node can take over.
func (d Drain) placedAlone(g *replica.Group) bool {
	return len(g.Members().Configuration.Members) == 1 && !d.Groups.Declares(g.ID()) &&
		d.Groups.Named(g.Name()).Replica != nil
}
