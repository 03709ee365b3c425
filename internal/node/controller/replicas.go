package controller

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file registers and starts replicas, which begin dormant (docs/internals/adr/0015).

// unregistered is the number of a replica that was created before its node knew the catalog, or from loaded data.
const unregistered = catalog.Loaded

// unopenedTimeouts is for how many ElectionTimeouts a process may still open a group that it holds.
const unopenedTimeouts = 20

// openingEnds returns the tick from which a group that is neither open nor being opened counts as omitted.
func (c *Loop) openingEnds() uint64 {
	return uint64(unopenedTimeouts * c.node.Opts.ElectionTimeout / c.node.Opts.TickInterval)
}

// followed is what the catalog loop remembers of a replica. Catalog loop.
type followed struct {
	forgetting bool
	bootAt     uint64
	// hasRead is set once firstRead has succeeded; see Loop.readOnce.
	hasRead   bool
	firstRead catalogCall
	leader    plannedLeader
	reconciliation
}

// PrepareReplica records that a new replica is dormant, if it has to be. The groups are locked.
func (c *Loop) PrepareReplica(g model.HeldGroup) (created bool, err error) {
	n := c.node
	d := catalog.Definition(g)
	record := n.identity.ClusterFile().Group(g.ID)
	if _, closing := c.closing.Load(g.ID); closing || (record.Dropped && record.Definition == d) {
		return false, config.ErrGroupDropped
	}
	if record.Definition != d && (record.Dropped || record.Placement != nil) &&
		!slices.ContainsFunc(n.identity.HeldGroups(), func(held model.HeldGroup) bool { return held.ID == g.ID }) {
		return false, fmt.Errorf("the ID %d belongs to the dropped or run-time group %q; choose another",
			g.ID, record.Name)
	}
	if err := c.adoptRecovered(g); err != nil {
		return false, err
	}
	if held, err := n.identity.HoldsGroup(g); held || err != nil || !n.identity.NeedsRegistration() {
		return false, err
	}
	if record.Retired != 0 {
		if err := c.deleteReplica(record); err != nil {
			return false, err
		}
	}
	c.Demand()
	registration := max(n.Random()^uint64(n.Opts.Clock.Wall()), unregistered+1) // Options.Seed may be fixed.
	return true, n.identity.UpdateCluster(func(f *identity.File) {
		f.Edit(d, func(g *identity.Group) {
			g.Claim = registration
			g.Dropped = false
		})
	})
}

// register records this node's replicas in the catalog, and ends the registrations of those that it no longer has.
func (c *Loop) register(s *catalog.State) {
	n := c.node
	self := s.Node(n.ID())
	held := n.identity.HeldGroups()
	file := n.identity.ClusterFile()
	add := func(x catalog.Register) {
		x.Node = n.ID()
		if s.Lacks(&x) {
			c.commands = append(c.commands, catalog.Command{Register: new(x)}) // With &x, every call would allocate.
		}
	}
	holdsNames := n.GroupLoader.HoldsNames(s)
	var rival *catalog.Group
	for _, g := range held {
		record := file.Group(g.ID)
		x := catalog.Register{Definition: catalog.Definition(g), Placement: record.Placement}
		x.Number = cmp.Or(record.Claim, unregistered)
		x.Inherited = self.Unlisted && record.Claim == 0
		x.Founder = !n.identity.Joined()
		if r := n.Replica(g.ID); r != nil {
			x.Members = r.Members().Configuration
			x.Started = len(x.Members.Members) > 0 || r.Synced() > 0
		} else if x.Inherited {
			x.Started = true
		} else {
			continue
		}
		switch {
		case n.Timeline() == 0, s.Group(x.Definition) != nil:
			add(x)
		case x.Inherited && x.Placement != nil && rivalOf(s, x.Definition) != nil:
			rival = rivalOf(s, x.Definition)
		case x.Started:
			add(x)
		case !holdsNames: // Otherwise the settings may declare the name of a restored group.
			_, first := file.Catalog.Members.Member(n.ID())
			x.Inherited = first && record.Claim == 0 // The node has been listed while it waited.
			add(x)
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		mayHaveMoved := s.Automatic() && g.Claim(n.ID()) != 0
		if !g.Dropped && !mayHaveMoved {
			continue
		}
		// The search of held comes last, or each turn would take quadratic time.
		release := catalog.Register{Definition: g.Definition}
		release.Node = n.ID()
		if s.Lacks(&release) && !slices.Contains(held, model.HeldGroup(g.Definition)) {
			add(release)
		}
	}
	c.registerLoaded(s)
	c.abandonHidden(s, n.GroupLoader.hasEndedHere)
	recorded, other := c.recordArchived(s)
	rival = cmp.Or(rival, other)
	n.GroupLoader.noteRival(rival)
	if recorded && rival == nil && self.Unlisted {
		c.commands = append(c.commands, catalog.Command{Listed: n.ID()})
	}
	// As long as a node is alone, its settings say where others will reach it.
	if address := n.AddressOf(raft.Member{ID: n.ID()}); len(s.Nodes) == 1 && !n.identity.Joined() &&
		self.Address == "" && address != "" {
		change := raft.MemberChange{Kind: raft.SetAddress, ID: n.ID(), Address: address}
		c.commands = append(c.commands, catalog.Command{Change: &catalog.Change{Changes: []raft.MemberChange{change}}})
	}
}

// updateReplicas wakes and retires replicas, and copies the list of groups to the cluster file.
func (c *Loop) updateReplicas(s *catalog.State) error {
	n := c.node
	var waking []*replica.Replica
	for _, r := range n.DataReplicas() {
		switch g := s.Group(r.Definition()); {
		case s.IsDropped(r.Definition()) || c.hasMoved(r, s, g):
			c.close(r)
		case g == nil || !g.Active: // The group's first members are not fixed yet.
		case !r.Failed() && r.IsDormant() && c.mayWake(r, g):
			waking = append(waking, r)
		}
	}
	if err := c.copyGroups(s, waking); err != nil {
		return err
	}
	for _, r := range waking {
		r.EndDormancy()
	}
	for _, r := range n.DataReplicas() {
		c.boot(r, s.Group(r.Definition()))
	}
	return c.retireClosed(s)
}

// copyGroups brings the cluster file up to date, and records that the waking replicas are no longer dormant.
func (c *Loop) copyGroups(s *catalog.State, waking []*replica.Replica) error {
	n := c.node
	if len(waking) == 0 && c.copiedFrom == s && c.copiedTo == n.identity.ClusterFile() {
		return nil
	}
	file, err := n.identity.RecordGroups(s, waking)
	if err == nil {
		c.copiedFrom = s
		c.copiedTo = file
	}
	return err
}

// mayWake reports whether a dormant replica of an active group may take part.
func (c *Loop) mayWake(r *replica.Replica, g *catalog.Group) bool {
	switch g.Claim(c.node.ID()) {
	case 0:
		return false // Until the catalog has registered it, nothing shows whether it replaces a replica that has voted.
	case c.node.identity.ClusterFile().Group(g.ID).Claim:
		return c.hasVoteFloor(r, g.VoteFloor())
	}
	if !c.of(r).forgetting {
		c.of(r).forgetting = true
		log := r.Log.Warn
		if g.CreatedAtRunTime() && !g.Members.IsVoter(c.node.ID()) {
			log = r.Log.Info // The group moves back here, and counts on nothing that the earlier replica had.
		}
		log("this node has had a replica of the group before; the new one asks all voters what it has missed")
		r.ForgetVotes()
	}
	c.wakeBy(c.now + 1)
	return r.HasRecordedLoss()
}

// hasVoteFloor sets the vote floor of a new replica, and reports whether that is durable.
func (c *Loop) hasVoteFloor(r *replica.Replica, floor raft.EntryID) bool {
	if floor == (raft.EntryID{}) {
		return true
	}
	if !c.of(r).forgetting {
		c.of(r).forgetting = true
		r.BeginAt(floor)
	}
	c.wakeBy(c.now + 1)
	return r.HasRecordedLoss()
}

// boot gives a replica the members with which its group begins. No entry has them.
func (c *Loop) boot(r *replica.Replica, g *catalog.Group) {
	switch {
	case g == nil || !g.Initial || g.Dropped: // The catalog has no first members for it.
	case r.Failed() || r.IsDormant(): // A dormant replica may replace one that has voted.
	case len(r.Members().Configuration.Members) == 0:
		c.setFirstMembers(r, g.Members)
	}
}

// setFirstMembers starts to write the first members of a replica that has none.
func (c *Loop) setFirstMembers(r *replica.Replica, first raft.Configuration) {
	if _, member := first.Member(c.node.ID()); !member || !c.reached(c.of(r).bootAt) {
		return
	}
	c.of(r).bootAt = c.after(c.node.Opts.ElectionTimeout)
	c.wakeBy(c.of(r).bootAt)
	r.SetFirstMembers(first)
}

// of returns what the loop remembers of a replica.
func (c *Loop) of(r *replica.Replica) *followed {
	if c.followed[r] == nil {
		c.followed[r] = new(followed)
	}
	return c.followed[r]
}
