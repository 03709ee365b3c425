package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// drainPoll is how often Drain checks whether the node still leads.
const drainPoll = 50 * time.Millisecond

// drainCheckTimeouts is how long Drain waits for a leader's verdict, in election timeouts of at least a second.
const drainCheckTimeouts = 5

// Drain prepares the node for maintenance. The node transfers the leadership of its groups to other
// nodes. Until [Host.Undrain] or a restart, the node avoids becoming a leader, and [Host.Ready]
// returns an error. The node keeps voting, replicating and serving requests. It still leads a group
// if no other node can.
//
// Drain blocks until the node leads no group. If ctx ends during that wait, Drain returns ctx's
// error and the node stays drained. Drain ignores groups that were created with one replica.
//
// In each group in which the node votes, a majority of the voters must remain without it. A voter
// counts if it responds to the leader, can store entries and is not drained. Otherwise Drain fails with
// ErrNotReady, and does not drain the node. So of several concurrent calls in a cluster, all may fail.
// To drain regardless, call [node.Node.DeclineLeadership]; [Host.Close] needs no majority either. Drain
// fails with ErrBusy while the audit log's queue is full (see [ObserveOptions]).
func (h *Host) Drain(ctx context.Context) error {
	n := h.Node()
	if n == nil {
		return fmt.Errorf("kv: can't drain a node that is not open: %w", ErrNotReady)
	}
	if err := h.checkDrain(ctx, n); err != nil {
		return err
	}
	err := h.administer(ctx, rpc.VerbDrain, "", "drain", func() error {
		if n.DeclinesLeadership() {
			return nil
		}
		n.DeclineLeadership(true)
		err := h.checkDrain(ctx, n) // Another node may have passed the first check at the same time.
		if err != nil {
			n.DeclineLeadership(false)
		}
		return err
	})
	if err != nil {
		return err
	}
	for {
		groups := n.Groups()
		i := slices.IndexFunc(groups, func(g *node.Group) bool {
			return g.Role().Role == raft.Leader && !h.placedAlone(g)
		})
		if i < 0 {
			return nil
		}
		if err := clock.Sleep(ctx, drainPoll); err != nil {
			return fmt.Errorf("kv: the node is drained, but still leads group %q: %w", groups[i].Name(), err)
		}
	}
}

// checkDrain fails unless every group keeps a majority without this node.
func (h *Host) checkDrain(ctx context.Context, n *node.Node) error {
	for _, g := range n.Groups() {
		self, _ := g.Members().Configuration.Member(n.ID())
		if (!self.Voter && !self.WasVoter) || g.Role().Err != nil || h.placedAlone(g) {
			continue
		}
		if err := h.checkStop(ctx, n, g); err != nil {
			return errors.Join(ctx.Err(), fmt.Errorf("kv: can't drain, because group %q needs this node: %w: %w",
				g.Name(), fault.Reason(err), ErrNotReady))
		}
	}
	return nil
}

// checkStop asks a group's leader whether it can do without this node.
func (h *Host) checkStop(ctx context.Context, n *node.Node, g *node.Group) error {
	members := g.Members().Configuration
	if len(members.Members) == 1 {
		return errors.New("it has no other member")
	}
	ctx, cancel := context.WithTimeout(ctx, drainCheckTimeouts*max(h.opts.Node.ElectionTimeout, time.Second))
	defer cancel()
	err := g.CheckMemberChanges(ctx, []MemberChange{{Kind: raft.StopMember, ID: n.ID()}})
	older := errors.As(err, new(*raft.ChangeError)) || errors.Is(err, node.ErrNotLeader)
	if !older || ctx.Err() != nil {
		return err
	}
	// The leader's release lacks the check, so this node's connections have to do.
	for _, voters := range [][]NodeID{members.Voters(), members.Outgoing()} {
		connected := slices.DeleteFunc(n.Peers(), func(p node.PeerState) bool {
			return !p.Connected || !p.Heard || !slices.Contains(voters, p.ID)
		})
		if slices.Contains(voters, n.ID()) && len(connected) <= len(voters)/2 {
			return fmt.Errorf("only %d others of its %d voters are connected", len(connected), len(voters))
		}
	}
	return nil
}

// placedAlone reports whether a group was created at run time and has one member, so that no node can take over.
func (h *Host) placedAlone(g *node.Group) bool {
	return len(g.Members().Configuration.Members) == 1 && !h.declares(g.ID()) && h.Group(g.Name()) != nil
}

// Undrain reverses [Host.Drain] or the command "ledgerkv drain", so that the node accepts
// leadership again. It does not block, and starts no leadership transfer.
func (h *Host) Undrain() {
	n := h.Node()
	if n == nil || !n.DeclinesLeadership() {
		return
	}
	// Undrain can't fail, so it adds its line even if the audit log's queue is full.
	_ = h.recordChange(context.Background(), rpc.VerbDrain, "", "undrain", func(*observe.Call) error {
		n.DeclineLeadership(false)
		return nil
	})
}
