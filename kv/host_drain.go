package kv

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/observe"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// drainPoll is how often Drain checks whether the node still leads.
const drainPoll = 50 * time.Millisecond

// Drain prepares the node for maintenance. The node transfers the leadership of its groups to other
// nodes. Until [Host.Undrain] or a restart, the node avoids becoming a leader, and [Host.Ready]
// returns an error. The node keeps voting, replicating and serving requests. It still leads a group
// if no other node can.
//
// Drain blocks until the node leads no group. If ctx ends during that wait, Drain returns ctx's
// error and the node stays drained. Drain ignores groups that were created with one replica.
//
// The node must be open. In each group in which the node votes, it must also be connected to
// another voter. Otherwise Drain fails with ErrNotReady and changes nothing. Drain fails with
// ErrBusy while the audit log's queue is full (see [ObserveOptions]). Drain does not check that the
// other nodes have a quorum without this node; the command "ledgerkv drain" makes that check.
func (h *Host) Drain(ctx context.Context) error {
	n := h.Node()
	if n == nil {
		return fmt.Errorf("kv: can't drain a node that is not open: %w", ErrNotReady)
	}
	for _, g := range n.Groups() {
		status, err := g.Status(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		members := status.Members.Configuration
		successor := func(p node.PeerState) bool { return p.Connected && members.IsVoter(p.ID) }
		if err == nil && members.IsVoter(n.ID()) && !h.placedAlone(g) && !slices.ContainsFunc(n.Peers(), successor) {
			return fmt.Errorf("kv: can't drain: no other voter of group %q is connected: %w", g.Name(), ErrNotReady)
		}
	}
	err := h.administer(ctx, rpc.VerbDrain, "", "drain", func() error {
		n.DeclineLeadership(true)
		return nil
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
		select {
		case <-time.After(drainPoll):
		case <-ctx.Done():
			return fmt.Errorf("kv: the node is drained, but still leads group %q: %w", groups[i].Name(), ctx.Err())
		}
	}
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
