package controller

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file tells the catalog this node's settings and state (docs/internals/adr/0018).

// announces reports whether the settings need catalog format 2.
func announces(o *config.Options) bool { return o.Voters > 0 || o.Zone != "" }

// announcement returns the command that records this node's settings.
func (c *Loop) announcement() catalog.Command {
	n := c.node
	settings := catalog.Announcement{Voters: uint8(n.Opts.Voters), Zone: n.Opts.Zone}
	return catalog.Command{Announce: &catalog.Announce{Node: n.ID(), Announcement: settings}}
}

// beginCatalog writes the first record.
func (c *Loop) beginCatalog() {
	record := c.node.identity.ClusterFile().Catalog
	c.commands = append(c.commands, catalog.Command{Found: record})
	// Empty seeds have agreed on Voters, so they all read format 2. One that dies now can then be replaced.
	if record.Empty && c.node.Opts.Voters > 0 {
		c.commands = append(c.commands, c.announcement())
	}
}

// announceSelf corrects the catalog's record of this node.
func (c *Loop) announceSelf(s *catalog.State) {
	self := s.Node(c.node.ID())
	c.node.Self.Automatic.Store(s.Automatic())
	if self.Role == catalog.Removed || (!s.Extended && !c.mayExtend(s)) {
		return
	}
	command := c.announcement()
	if s.Automatic() {
		command.Announce.Leaving = c.node.Self.Leaving.Load()
		command.Announce.Able = c.hasCaughtUp(s) && c.isFit()
		command.Announce.Starting = c.DelaysReadiness() != nil
	}
	if command.Announce.Starting { // No event ends the wait of awaitedLeader.
		c.wakeBy(c.after(c.node.Opts.ElectionTimeout))
	}
	switch inPlace := c.node.Opts.RestartsInPlace; {
	case command.Announce.Leaving: // In a leaving node, Starting asks the placed replicas to wait for its restart.
		command.Announce.Starting = inPlace && !c.policy.needed.Load()
	case s.Automatic() && c.isCatchingUp() && (inPlace || isChosenTarget(s, self.ID)):
		// A voter can be ready just before it is able. If it looked unhealthy, the next node's replicas would move,
		// or an operator's move to it would be undone.
		command.Announce.Starting = true
	}
	if !self.Announced || self.Announcement != command.Announce.Announcement {
		c.commands = append(c.commands, command)
	}
}

// isChosenTarget reports whether the catalog lists a node as the target of an operator's move of a placed replica.
func isChosenTarget(s *catalog.State, id raft.NodeID) bool {
	return slices.ContainsFunc(s.Groups, func(g catalog.Group) bool {
		m, _ := g.Members.Member(id)
		return m.Promote && g.CreatedAtRunTime() && !g.Dropped
	})
}

// isCatchingUp reports whether this process has yet to catch up, and can be expected to. A node that is stuck must not
// count toward the majority that lets another one stop.
func (c *Loop) isCatchingUp() bool {
	o := &c.node.Opts
	return !c.policy.caughtUp && c.isFit() && !c.reached(uint64(goneAfterTimeouts*o.ElectionTimeout/o.TickInterval))
}

// mayExtend reports whether this node needs catalog format 2, and may be the first to write it. Any goroutine.
func (c *Loop) mayExtend(s *catalog.State) bool {
	n := c.node
	// The roles come from the groups until those have reported.
	importing := slices.ContainsFunc(s.Groups, func(g catalog.Group) bool {
		return g.Imported && !g.Dropped && n.Replica(g.ID) != nil
	})
	return announces(&n.Opts) && s.Unlisted() == "" && !importing && c.unlinkedMember(s) == ""
}

// unlinkedMember returns a member that is not connected, or "". Automatic membership waits for it: the policy would
// replace a node whose settings it has never seen. Any goroutine.
func (c *Loop) unlinkedMember(s *catalog.State) raft.NodeID {
	n := c.node
	for _, x := range s.Nodes {
		if x.Role != catalog.Removed && x.ID != n.ID() && !n.Links.HasLink(x.ID) {
			return x.ID
		}
	}
	return ""
}

// IsExtended reports whether this node's replica of the catalog needs format 2. Any goroutine.
func (c *Loop) IsExtended() bool { return c.localState().Extended }

// localState is like State, but also returns one that may be outdated. Any goroutine.
func (c *Loop) localState() *catalog.State {
	if r := c.Replica(); r != nil {
		if m, ok := r.Group().Machine().(*catalog.Machine); ok {
			return m.State()
		}
	}
	return &catalog.State{}
}

// CheckRelease refuses a node that can't read the catalog. Any goroutine.
func (c *Loop) CheckRelease(h transport.Hello) error {
	if h.Protocol.Max < config.UploadProtocol && c.localState().Uploaded {
		return fmt.Errorf("the cluster has restored a store with more ID counters than the release of %s supports: "+
			"upgrade it", h.Node)
	}
	return nil
}

// hasCaughtUp reports whether this process has completed a read in every group that is on all nodes. Groups that
// are created later don't undo that, as they begin empty.
func (c *Loop) hasCaughtUp(s *catalog.State) bool {
	n := c.node
	if c.policy.caughtUp {
		return true
	}
	held := n.identity.HeldGroups()
	all := true
	started := false
	for i := range s.Groups {
		g := &s.Groups[i]
		if !g.Active || g.Dropped || !g.Everywhere() {
			continue
		}
		r := n.Replica(g.ID)
		switch {
		case r != nil && r.Definition() == g.Definition:
			started = true
			all = c.readOnce(r) && all
		case g.CreatedAtRunTime():
			all = false
		case slices.Contains(held, model.HeldGroup(g.Definition)) && !c.reached(c.openingEnds()):
			all = false
		}
	}
	c.policy.caughtUp = all && started
	return c.policy.caughtUp
}

// readOnce reports whether a replica has served a linearizable read.
func (c *Loop) readOnce(r *replica.Replica) bool {
	x := c.of(r)
	if !x.hasRead && r.IsMember() && !r.Failed() {
		x.hasRead = c.advance(&x.firstRead, r.SubmitRead)
	}
	return x.hasRead
}

// isFit reports whether nothing keeps this node from voting in the groups that are on all nodes. Any goroutine.
func (c *Loop) isFit() bool {
	n := c.node
	return !n.DeclinesLeadership() && !slices.ContainsFunc(n.Replicas(), func(r *replica.Replica) bool {
		if r.CanVote() || r.ClosedError() != nil {
			return false
		}
		placement := n.identity.ClusterFile().Group(r.ID()).Placement
		return placement == nil || placement.Replicas == 0
	})
}
