package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has a node's arrival and departure with automatic membership (docs/internals/adr/0018).

// Leave tells a cluster with [Options.Voters] that this node is about to stop, and blocks until spares have taken
// its votes. It returns nil at once in any other cluster. It also returns nil as soon as no running node can take
// the votes; the node then keeps them until it is back or a spare appears. But if a group has no majority without the
// leaving nodes, and the nodes that were taking it over fail or are too few, Leave keeps waiting. The node keeps
// serving, but gets no new vote until it is opened again. Leave fails if ctx is done first, and says what it was
// waiting for.
//
// kv.Host.Close calls Leave.
func (n *Node) Leave(ctx context.Context) error {
	c := n.catalog
	c.startLeave()
	if err := n.awaitHandover(ctx); err != nil {
		return err
	}
	if c.restartsAlone() && !c.confirmMajorities(ctx) {
		return n.awaitHandover(ctx)
	}
	return nil
}

func (n *Node) awaitHandover(ctx context.Context) error {
	for {
		delay := n.catalog.delaysStop()
		if delay == nil {
			return nil
		}
		if err := n.catalog.pause(ctx); err != nil {
			return fmt.Errorf("%w (gave up waiting: %w)", delay, err)
		}
	}
}

func (c *catalogLoop) startLeave() {
	c.policy.quorumAt.Store(int64(c.node.opts.Clock.Monotonic()))
	c.policy.leaving.Store(true)
	if c.policy.active.Load() {
		c.loop.notify()
	}
}

// delaysStop returns what a leaving node has to wait for, or nil. Any goroutine.
func (c *catalogLoop) delaysStop() error {
	n := c.node
	own := c.replica()
	if own == nil || !own.isMember() {
		return nil
	}
	if wait := c.awaitedCopies(own); wait != nil {
		return wait
	}
	if !followsHandover(own) {
		return nil
	}
	// A connection counts even if it is silent, as a busy machine must not cut a handover short.
	view := c.localView(own, c.isConnected)
	if c.hasLostQuorum(view) {
		return nil // Nothing can move any more.
	}
	if n.opts.Voters > 0 && !c.current.Load() {
		return errors.New("node: leaving: reading the cluster's catalog")
	}
	if c.policy.needed.Load() && c.restartsAlone() {
		return errors.New("node: leaving: asking for its placed replicas to be moved")
	}
	if delay := c.state().DelaysStop(view); delay != "" {
		return errors.New("node: leaving: " + delay)
	}
	return nil
}

// followsHandover reports whether a replica of the catalog works, and can store the entries that would move its vote.
func followsHandover(own *replica) bool {
	return !own.failed() && !own.noSpace() && own.node.DirectoryLost() == nil
}

// restartsAlone reports whether the catalog lets placed replicas wait for this node. Any goroutine.
func (c *catalogLoop) restartsAlone() bool {
	s := c.state()
	self := s.Node(c.node.ID())
	return c.node.opts.RestartsInPlace && self.Stays() && s.RestartsAlone(self, c.isConnected)
}

// hasLostQuorum reports whether a leaving node can give up on the catalog. The old voters stop as soon as the new
// ones have taken over, which this node may learn a moment later. So it waits for an ElectionTimeout, if a node
// that stays is connected. Any goroutine.
func (c *catalogLoop) hasLostQuorum(view catalog.View) bool {
	now := c.node.opts.Clock.Monotonic()
	if hasQuorum(view.Own, view.Reaches) {
		c.policy.quorumAt.Store(int64(now))
		return false
	}
	stays := func(x catalog.Node) bool { return x.ID != view.Self && x.Stays() && !x.Leaving && view.Reaches(x.ID) }
	waited := now.Sub(raft.Monotonic(c.policy.quorumAt.Load()))
	return waited >= c.node.opts.ElectionTimeout || !slices.ContainsFunc(c.state().Nodes, stays)
}

func (c *catalogLoop) localView(own *replica, reaches func(NodeID) bool) catalog.View {
	n := c.node
	// Until the last configuration is committed, the one before it may come back.
	members := own.configuration.Load()
	committed := members.Configuration
	if _, settled := own.settledMembers(); !settled && !committed.Joint {
		for _, e := range own.ledger.Configurations() {
			if e.ID.Index < members.ID.Index {
				committed = e.Configuration
			}
		}
	}
	return catalog.View{Self: n.ID(), Own: committed, Reaches: reaches, Holds: func(d catalog.Definition) bool {
		r := n.replica(d.ID)
		return r != nil && r.definition() == d
	}}
}

// delaysReadiness returns why the deployer must not stop another node yet, or nil. Once it has returned nil it
// always does, so that one failure can't take all nodes out of service. Any goroutine.
func (c *catalogLoop) delaysReadiness() error {
	if c.node.opts.Voters == 0 || c.policy.ready.Load() {
		return nil
	}
	if delay := c.awaitedVotes(); delay != "" {
		return errors.New("node: joining: " + delay)
	}
	c.policy.ready.Store(true)
	return nil
}

func (c *catalogLoop) awaitedVotes() string {
	n := c.node
	s := c.state()
	if problem := c.problem.Load(); problem != nil && errors.Is(*problem, fs.ErrNoSpace) && !n.identity.hasCatalog() {
		return "" // The catalog can't be created, and a rolling restart may be the cure.
	}
	if err := c.catalogProblem(); err != nil {
		return c.missingVoters() + err.Error()
	}
	own := c.replica()
	switch {
	case own.noSpace(): // The catalog can't record anything, and a rolling restart may be the cure.
		return ""
	case !s.Automatic() && c.becomesAutomatic(s):
		return "turning on automatic membership"
	}
	// The deployer would stop another node next, whose vote nothing would ever take.
	if id := c.delaysAdoption(s); id != raft.None {
		return fmt.Sprintf("turning on automatic membership, which needs %s; start or remove it", id)
	}
	if delay := s.DelaysReadiness(c.localView(own, c.reaches)); delay != "" {
		return delay
	}
	return c.awaitedLeader(s)
}

// delaysAdoption returns a member that is down, if that keeps automatic membership from beginning. Any goroutine.
func (c *catalogLoop) delaysAdoption(s *catalog.State) (down NodeID) {
	n := c.node
	for _, x := range s.Nodes {
		switch {
		case s.Extended, x.Role == catalog.Removed, x.ID == n.ID():
		case !c.isConnected(x.ID):
			down = x.ID
		}
	}
	return down
}

// awaitedLeader names a group whose leader this node has yet to hear, or returns "". After a restart on new addresses,
// that can take longer than for the catalog. Of the placed groups, only those count that can elect this node.
// The wait is bounded, because a group that can't elect one must not keep its nodes unready. Any goroutine.
func (c *catalogLoop) awaitedLeader(s *catalog.State) string {
	n := c.node
	mayRun := func(id NodeID) bool { return s.Node(id).Stays() && !s.Node(id).Absent }
	for _, r := range n.dataReplicas() {
		if r.roles.load().Leader != raft.None || r.beginsLater() {
			continue
		}
		if g := s.Placed(r.opts.ID); g != nil && (!g.Members.IsVoter(n.ID()) || !g.HasMajority(mayRun)) {
			continue
		}
		now := n.opts.Clock.Monotonic()
		c.policy.leaderlessAt.CompareAndSwap(nil, &now)
		if now.Sub(*c.policy.leaderlessAt.Load()) < lostAfterTimeouts*n.opts.ElectionTimeout {
			return fmt.Sprintf("waiting for a leader of group %q", r.opts.Name)
		}
	}
	return ""
}

// becomesAutomatic reports whether this node's announcement of Voters can take effect.
func (c *catalogLoop) becomesAutomatic(s *catalog.State) bool {
	if s.Extended || c.mayExtend(s) {
		return true
	}
	// A node that has just formed its cluster may not have heard yet which formats the others support.
	return c.node.identity.home.startedEmpty && !c.node.identity.joined()
}

// missingVoters names the voters that a node without a quorum waits for, as the start of a sentence.
func (c *catalogLoop) missingVoters() string {
	own := c.replica()
	if own == nil {
		return ""
	}
	members := own.configuration.Load().Configuration
	if hasQuorum(members, c.reaches) {
		return ""
	}
	var missing []string
	for _, m := range members.Members {
		if (m.Voter || m.WasVoter) && !c.reaches(m.ID) {
			missing = append(missing, fmt.Sprintf("%s at %s", m.ID, c.node.dialableAddress(m.ID, m.Address)))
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
// without its own demotion, so that one does next time. Owner.
func (d *driver) spareLeader(s *catalog.State, step catalog.Step) catalog.Step {
	self := d.r.node.ID()
	demotesSelf := func(c MemberChange) bool {
		return (c.Kind == DemoteMember || c.Kind == RemoveMember) && c.ID == self
	}
	if !slices.ContainsFunc(step, demotesSelf) {
		return step
	}
	status := d.core.Status()
	members := status.Configuration.Configuration
	voters := votersAfter(members, step)
	var next *raft.PeerStatus
	for i, p := range status.Peers {
		x := s.Node(p.ID)
		stays := members.IsVoter(p.ID) && slices.Contains(voters, p.ID) && x.Stays() && !x.Leaving
		if stays && d.r.node.catalog.reaches(p.ID) && (next == nil || p.Match > next.Match) {
			next = &status.Peers[i]
		}
	}
	switch {
	case next != nil && d.core.Transfer(next.ID) == nil:
		return nil
	case len(voters) < 3 || len(step) == 1: // The interim voters could not commit without this node.
		return step
	}
	return slices.DeleteFunc(slices.Clone(step), demotesSelf)
}
