package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has a node's arrival and departure with automatic membership (docs/internals/adr/0018).

// Leave tells a cluster with Options.Voters that this node is about to stop, and blocks until spares have taken
// its votes. It returns nil at once in any other cluster. It also returns nil as soon as no running node can take
// the votes; the node then keeps them until it is back or a spare appears. But if a group has no majority without the
// leaving nodes, and the nodes that were taking it over fail or are too few, Leave keeps waiting. The node keeps
// serving, but gets no new vote until it is opened again. Leave fails if ctx is done first, and says what it was
// waiting for.
//
// kv.Host.Close calls Leave.
func (c *Loop) Leave(ctx context.Context) error {
	c.StartLeave()
	if err := c.awaitHandover(ctx); err != nil {
		return err
	}
	if c.restartsAlone() && !c.ConfirmMajorities(ctx) {
		return c.awaitHandover(ctx)
	}
	return nil
}

// awaitHandover waits until nothing delays the stop of a leaving node.
func (c *Loop) awaitHandover(ctx context.Context) error {
	for {
		delay := c.DelaysStop()
		if delay == nil {
			return nil
		}
		if err := c.node.Pause(ctx); err != nil {
			return fmt.Errorf("%w (gave up waiting: %w)", delay, err)
		}
	}
}

// StartLeave makes the node announce that it leaves, and does not block. DelaysStop then says what remains.
func (c *Loop) StartLeave() {
	c.policy.quorumAt.Store(int64(c.node.Opts.Clock.Monotonic()))
	c.node.Self.Leaving.Store(true)
	if c.node.Self.Automatic.Load() {
		c.Notify()
	}
}

// DelaysStop returns what a leaving node has to wait for, or nil. Any goroutine.
func (c *Loop) DelaysStop() error {
	n := c.node
	own := c.Replica()
	if own == nil || !own.IsMember() {
		return nil
	}
	if wait := c.awaitedCopies(own); wait != nil {
		return wait
	}
	if !c.followsHandover(own) {
		return nil
	}
	// A connection counts even if it is silent, as a busy machine must not cut a handover short.
	view := c.localView(own, c.node.Links.IsConnected)
	if c.hasLostQuorum(view) {
		return nil // Nothing can move any more.
	}
	if n.Opts.Voters > 0 && !c.current.Load() {
		return errors.New("node: leaving: reading the cluster's catalog")
	}
	if c.policy.needed.Load() && c.restartsAlone() {
		return errors.New("node: leaving: asking for its placed replicas to be moved")
	}
	if delay := c.State().DelaysStop(view); delay != "" {
		return errors.New("node: leaving: " + delay)
	}
	return nil
}

// followsHandover reports whether a replica of the catalog works, and can store the entries that would move its vote.
func (c *Loop) followsHandover(own *replica.Replica) bool {
	return !own.Failed() && !own.NoSpace() && c.node.DirectoryLost() == nil
}

// restartsAlone reports whether the catalog lets placed replicas wait for this node. Any goroutine.
func (c *Loop) restartsAlone() bool {
	s := c.State()
	self := s.Node(c.node.ID())
	return c.node.Opts.RestartsInPlace && self.Stays() && s.RestartsAlone(self, c.node.Links.IsConnected)
}

// hasLostQuorum reports whether a leaving node can give up on the catalog. The old voters stop as soon as the new
// ones have taken over, which this node may learn a moment later. So it waits for an ElectionTimeout, if a node
// that stays is connected. Any goroutine.
func (c *Loop) hasLostQuorum(view catalog.View) bool {
	now := c.node.Opts.Clock.Monotonic()
	if HasQuorum(view.Own, view.Reaches) {
		c.policy.quorumAt.Store(int64(now))
		return false
	}
	stays := func(x catalog.Node) bool { return x.ID != view.Self && x.Stays() && !x.Leaving && view.Reaches(x.ID) }
	waited := now.Sub(raft.Monotonic(c.policy.quorumAt.Load()))
	return waited >= c.node.Opts.ElectionTimeout || !slices.ContainsFunc(c.State().Nodes, stays)
}

func (c *Loop) localView(own *replica.Replica, reaches func(raft.NodeID) bool) catalog.View {
	n := c.node
	// Until the last configuration is committed, the one before it may come back.
	members := own.Members()
	committed := members.Configuration
	if _, settled := own.SettledMembers(); !settled && !committed.Joint {
		for _, e := range own.Ledger.Configurations() {
			if e.ID.Index < members.ID.Index {
				committed = e.Configuration
			}
		}
	}
	return catalog.View{Self: n.ID(), Own: committed, Reaches: reaches, Holds: func(d catalog.Definition) bool {
		r := n.Replica(d.ID)
		return r != nil && r.Definition() == d
	}}
}

// DelaysReadiness returns why the deployer must not stop another node yet, or nil. Once it has returned nil it
// always does, so that one failure can't take all nodes out of service. Any goroutine.
func (c *Loop) DelaysReadiness() error {
	if c.node.Opts.Voters == 0 || c.policy.ready.Load() {
		return nil
	}
	if delay := c.awaitedVotes(); delay != "" {
		return errors.New("node: joining: " + delay)
	}
	c.policy.ready.Store(true)
	return nil
}

// HasBeenReady reports whether DelaysReadiness has found the cluster ready. Any goroutine.
func (c *Loop) HasBeenReady() bool { return c.policy.ready.Load() }

// awaitedVotes says what keeps the cluster from doing without any one other node, or returns "".
func (c *Loop) awaitedVotes() string {
	n := c.node
	s := c.State()
	if problem := c.problem.Load(); problem != nil && errors.Is(*problem, fs.ErrNoSpace) && !n.identity.HasCatalog() {
		return "" // The catalog can't be created, and a rolling restart may be the cure.
	}
	if err := c.CatalogProblem(); err != nil {
		return c.missingVoters() + err.Error()
	}
	own := c.Replica()
	switch {
	case own.NoSpace(): // The catalog can't record anything, and a rolling restart may be the cure.
		return ""
	case !s.Automatic() && c.becomesAutomatic(s):
		return "turning on automatic membership"
	}
	// The deployer would stop another node next, whose vote nothing would ever take.
	if id := c.delaysAdoption(s); id != raft.None {
		return fmt.Sprintf("turning on automatic membership, which needs %s; start or remove it", id)
	}
	if delay := s.DelaysReadiness(c.localView(own, c.node.Links.Reaches)); delay != "" {
		return delay
	}
	return c.awaitedLeader(s)
}

// delaysAdoption returns a member that is down, if that keeps automatic membership from beginning. Any goroutine.
func (c *Loop) delaysAdoption(s *catalog.State) (down raft.NodeID) {
	n := c.node
	for _, x := range s.Nodes {
		switch {
		case s.Extended, x.Role == catalog.Removed, x.ID == n.ID():
		case !c.node.Links.IsConnected(x.ID):
			down = x.ID
		}
	}
	return down
}

// awaitedLeader names a group whose leader this node has yet to hear, or returns "". After a restart on new addresses,
// that can take longer than for the catalog. Of the placed groups, only those count that can elect this node.
// The wait is bounded, because a group that can't elect one must not keep its nodes unready. Any goroutine.
func (c *Loop) awaitedLeader(s *catalog.State) string {
	n := c.node
	mayRun := func(id raft.NodeID) bool { return s.Node(id).Stays() && !s.Node(id).Absent }
	for _, r := range n.DataReplicas() {
		if r.Role().Leader != raft.None || r.BeginsLater() {
			continue
		}
		if g := s.Placed(r.ID()); g != nil && (!g.Members.IsVoter(n.ID()) || !g.HasMajority(mayRun)) {
			continue
		}
		now := n.Opts.Clock.Monotonic()
		c.policy.leaderlessAt.CompareAndSwap(nil, &now)
		if now.Sub(*c.policy.leaderlessAt.Load()) < config.LostAfterTimeouts*n.Opts.ElectionTimeout {
			return fmt.Sprintf("waiting for a leader of group %q", r.Name())
		}
	}
	return ""
}

// becomesAutomatic reports whether this node's announcement of Voters can take effect.
func (c *Loop) becomesAutomatic(s *catalog.State) bool {
	if s.Extended || c.mayExtend(s) {
		return true
	}
	// A node that has just formed its cluster may not have heard yet which formats the others support.
	return c.node.identity.StartedEmpty && !c.node.identity.Joined()
}

// missingVoters names the voters that a node without a quorum waits for, as the start of a sentence.
func (c *Loop) missingVoters() string {
	own := c.Replica()
	if own == nil {
		return ""
	}
	members := own.Members().Configuration
	if HasQuorum(members, c.node.Links.Reaches) {
		return ""
	}
	var missing []string
	for _, m := range members.Members {
		if (m.Voter || m.WasVoter) && !c.node.Links.Reaches(m.ID) {
			missing = append(missing, fmt.Sprintf("%s at %s", m.ID, c.node.Links.DialableAddress(m.ID, m.Address)))
		}
	}
	if missing == nil {
		return ""
	}
	return fmt.Sprintf("waiting for the voters %q; ", missing)
}

var errHandingOver = errors.New("leadership is being transferred first")

// spareLeader keeps a leader from demoting itself, which would leave its last writes uncertain and could cost an
// election. It starts a transfer to a voter that stays, and returns nil. If no voter stays, it returns the step
// without its own demotion, so that one does next time. Raft loop.
func (c *Loop) spareLeader(l replica.Leadership, s *catalog.State, step catalog.Step) catalog.Step {
	self := c.node.ID()
	demotesSelf := func(c raft.MemberChange) bool {
		return (c.Kind == raft.DemoteMember || c.Kind == raft.RemoveMember) && c.ID == self
	}
	if !slices.ContainsFunc(step, demotesSelf) {
		return step
	}
	status := l.Status()
	members := status.Configuration.Configuration
	voters := replica.VotersAfter(members, step)
	var next *raft.PeerStatus
	for i, p := range status.Peers {
		x := s.Node(p.ID)
		stays := members.IsVoter(p.ID) && slices.Contains(voters, p.ID) && x.Stays() && !x.Leaving
		if stays && c.node.Links.Reaches(p.ID) && (next == nil || replica.CompareSuccessors(p, *next) < 0) {
			next = &status.Peers[i]
		}
	}
	switch {
	case next != nil && l.Transfer(next.ID) == nil:
		return nil
	case len(voters) < 3 || len(step) == 1: // The interim voters could not commit without this node.
		return step
	}
	return slices.DeleteFunc(slices.Clone(step), demotesSelf)
}
