package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file registers and starts replicas, which begin dormant (docs/internals/adr/0015).

// ErrGroupDropped means that a group was dropped, or that it is no longer placed on this node.
var ErrGroupDropped = errors.New("node: the group was dropped, or has moved to other nodes")

// unclaimed is the number of a replica that was created before its node knew the catalog, or from loaded data.
const unclaimed = catalog.Loaded

// unopenedTimeouts is for how many ElectionTimeouts a process may still open a group that it holds.
const unopenedTimeouts = 20

// openingEnds returns the tick from which a group that is neither open nor being opened counts as omitted.
func (c *catalogLoop) openingEnds() uint64 {
	return uint64(unopenedTimeouts * c.node.opts.ElectionTimeout / c.node.opts.TickInterval)
}

// lifecycle is a replica's standing with the catalog.
type lifecycle struct {
	// dormant: the replica ignores all messages, as it may replace one that has voted.
	dormant atomic.Bool
	// created: this process has created the replica as a dormant one. It is fixed once the replica is open.
	created bool
	// lossRecorded: the group file says that the replica has lost its votes. Syncer to the catalog loop.
	lossRecorded atomic.Bool
	// booting: the first members are being written.
	booting atomic.Bool
	// loading: the log is being filled from a backup, and the owner leaves it alone.
	loading atomic.Bool

	// Catalog loop only from here on.
	forgetting bool
	bootAt     uint64
	// hasRead is set once firstRead has succeeded; see catalogLoop.readOnce.
	hasRead   bool
	firstRead catalogCall
	leader    plannedLeader
	reconciliation
}

func (r *replica) definition() catalog.Definition { return catalog.Definition(r.opts.heldGroup()) }

func (ni *nodeIdentity) heldGroups() []HeldGroup {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	return ni.stored.Groups
}

// prepareReplica records that a new replica is dormant, if it has to be. groupsMu is held.
func (c *catalogLoop) prepareReplica(g HeldGroup) (created bool, err error) {
	n := c.node
	d := catalog.Definition(g)
	record := n.identity.clusterFile().Group(g.ID)
	if _, closing := c.closing.Load(g.ID); closing || (record.Dropped && record.Definition == d) {
		return false, ErrGroupDropped
	}
	if record.Definition != d && (record.Dropped || record.Placement != nil) &&
		!slices.ContainsFunc(n.identity.heldGroups(), func(held HeldGroup) bool { return held.ID == g.ID }) {
		return false, fmt.Errorf("the ID %d belongs to the dropped or run-time group %q; choose another", g.ID, record.Name)
	}
	if err := c.adoptRecovered(g); err != nil {
		return false, err
	}
	if held, err := n.identity.holdsGroup(g); held || err != nil || !n.identity.needsClaims() {
		return false, err
	}
	if record.Retired != 0 {
		if err := c.deleteReplica(record); err != nil {
			return false, err
		}
	}
	c.demand()
	claim := max(n.rng.Uint64()^uint64(n.opts.Clock.Wall()), unclaimed+1) // Options.Seed may be fixed.
	return true, n.identity.updateCluster(func(f *identity.File) {
		f.Edit(d, func(g *identity.Group) {
			g.Claim = claim
			g.Dropped = false
		})
	})
}

// needsClaims reports whether a new replica must wait for the catalog.
func (ni *nodeIdentity) needsClaims() bool {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	switch {
	case ni.hasCatalog():
		return !ni.isFreshJoiner()
	case len(ni.stored.Groups) == 0:
		return false // A catalog is built from running groups, so the first one can't wait for it.
	case !ni.joined() && ni.peersAreOutdated():
		return true // Starting from Peers could give the group a second majority.
	case ni.joined() && !n.hasOtherMembers() && slices.ContainsFunc(n.dataReplicas(), (*replica).runsAsMember):
		return true // The node has begun from seeds and is alone, so only a catalog can give the group its members.
	}
	return ni.mayHaveMissedCatalog()
}

// isFreshJoiner reports whether the node was invited while it opened its groups, and is no member of the catalog
// yet. It can't have had a replica that voted.
func (ni *nodeIdentity) isFreshJoiner() bool {
	if !ni.joined() || !ni.home.startedEmpty || ni.node.Rollbacks() > 0 {
		return false // The directory may have a past in this cluster.
	}
	r := ni.node.catalog.replica()
	return r == nil || r.progress.synced.Load() == 0
}

// mayHaveMissedCatalog reports whether the other members may have a catalog. Once a directory has run with others,
// it may have crashed before it stored the catalog, or be a copy from before then. ni.mu is held.
func (ni *nodeIdentity) mayHaveMissedCatalog() bool {
	n := ni.node
	if ni.joined() {
		return ni.home.restarted && (ni.isBound() || n.runs.remembersPeers())
	}
	switch {
	case len(n.opts.Peers) <= 1:
		return false // peersAreOutdated detects that others have joined the only initial member.
	case ni.home.restarted:
		return ni.stored.Admitted || ni.isBound() // An earlier process may have run with the others.
	}
	// In its first run, the node can have missed a catalog only once a group runs.
	return ni.isBound() && slices.ContainsFunc(n.dataReplicas(), (*replica).runsAsMember)
}

// hasOtherFirstMembers reports whether a message comes from a candidate that has begun the group with other
// members than this replica. Their majorities need not overlap. Owner.
func (r *replica) hasOtherFirstMembers(m *raft.Message) bool {
	if (m.Type != raft.MsgPreVote && m.Type != raft.MsgVote) || m.Last.Index > 0 || r.ledger.Last().Index > 0 {
		return false
	}
	first := r.configuration.Load().Configuration
	return len(first.Members) > 0 && !first.IsVoter(m.From)
}

// peersAreOutdated reports whether Options.Peers must not start a group: others have joined the only initial
// member, or the initial members that remain are no majority. ni.mu is held.
func (ni *nodeIdentity) peersAreOutdated() bool {
	n := ni.node
	if len(n.opts.Peers) == 1 {
		return len(ni.stored.Pins) > 0 || n.hasOtherMembers() || n.runs.remembersPeers()
	}
	if !n.hasOtherMembers() { // No group is open yet, but a pin shows who has rejoined.
		return !isMajority(n.opts.members(), func(id NodeID) bool {
			return !slices.ContainsFunc(ni.stored.Pins, func(p Pin) bool { return p.Node != id && p.Node.Name() == id })
		})
	}
	return !isMajority(n.opts.members(), n.catalog.isInDataGroup)
}

func (c *catalogLoop) isInDataGroup(id NodeID) bool {
	return slices.ContainsFunc(c.node.dataReplicas(), func(r *replica) bool {
		_, member := r.configuration.Load().Configuration.Member(id)
		return member
	})
}

// register claims this node's replicas, and releases the claims on those that it no longer has.
func (c *catalogLoop) register(s *catalog.State) {
	n := c.node
	self := s.Node(n.ID())
	held := n.identity.heldGroups()
	file := n.identity.clusterFile()
	add := func(x catalog.Register) {
		x.Node = n.ID()
		if s.Lacks(&x) {
			c.commands = append(c.commands, catalog.Command{Register: new(x)}) // With &x, every call would allocate.
		}
	}
	holdsNames := n.groupLoader.holdsNames(s)
	var rival *catalog.Group
	for _, g := range held {
		record := file.Group(g.ID)
		x := catalog.Register{Definition: catalog.Definition(g), Placement: record.Placement}
		x.Number = cmp.Or(record.Claim, unclaimed)
		x.Inherited = self.Unlisted && record.Claim == 0
		x.Founder = !n.identity.joined()
		if r := n.replica(g.ID); r != nil {
			x.Members = r.configuration.Load().Configuration
			x.Started = len(x.Members.Members) > 0 || r.progress.synced.Load() > 0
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
		if s.Lacks(&release) && !slices.Contains(held, HeldGroup(g.Definition)) {
			add(release)
		}
	}
	c.claimLoaded(s)
	c.abandonHidden(s, n.groupLoader.hasEndedHere)
	recorded, other := c.recordArchived(s)
	rival = cmp.Or(rival, other)
	n.groupLoader.noteRival(rival)
	if recorded && rival == nil && self.Unlisted {
		c.commands = append(c.commands, catalog.Command{Listed: n.ID()})
	}
	// As long as a node is alone, its settings say where others will reach it.
	if address := n.addressOf(raft.Member{ID: n.ID()}); len(s.Nodes) == 1 && !n.identity.joined() &&
		self.Address == "" && address != "" {
		change := MemberChange{Kind: SetAddress, ID: n.ID(), Address: address}
		c.commands = append(c.commands, catalog.Command{Change: &catalog.Change{Changes: []MemberChange{change}}})
	}
}

// updateReplicas wakes and retires replicas, and copies the list of groups to the cluster file.
func (c *catalogLoop) updateReplicas(s *catalog.State) error {
	n := c.node
	var waking []*replica
	for _, r := range n.dataReplicas() {
		switch g := s.Group(r.definition()); {
		case s.IsDropped(r.definition()) || c.hasMoved(r, s, g):
			c.close(r)
		case g == nil || !g.Active: // The group's first members are not fixed yet.
		case !r.failed() && r.life.dormant.Load() && c.mayWake(r, g):
			waking = append(waking, r)
		}
	}
	if err := c.copyGroups(s, waking); err != nil {
		return err
	}
	for _, r := range waking {
		r.life.dormant.Store(false)
	}
	for _, r := range n.dataReplicas() {
		c.boot(r, s.Group(r.definition()))
	}
	return c.retireClosed(s)
}

// copyGroups brings the cluster file up to date, and records that the waking replicas are no longer dormant.
func (c *catalogLoop) copyGroups(s *catalog.State, waking []*replica) error {
	n := c.node
	if len(waking) == 0 && c.copiedFrom == s && c.copiedTo == n.identity.clusterFile() {
		return nil
	}
	file, err := n.identity.recordGroups(s, waking)
	if err == nil {
		c.copiedFrom = s
		c.copiedTo = file
	}
	return err
}

// recordGroups does the writing for catalogLoop.copyGroups, and returns the cluster file that results.
func (ni *nodeIdentity) recordGroups(s *catalog.State, waking []*replica) (*identity.File, error) {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	err := ni.editCluster(func(f *identity.File) {
		for _, r := range waking {
			f.Edit(r.definition(), func(g *identity.Group) { g.Claim = 0 })
		}
		ni.retireUnlisted(f, s)
		f.CopyGroups(s, func(d catalog.Definition) bool { return slices.Contains(ni.stored.Groups, HeldGroup(d)) })
	})
	return ni.clusterFile(), err
}

// mayWake reports whether a dormant replica of an active group may take part.
func (c *catalogLoop) mayWake(r *replica, g *catalog.Group) bool {
	switch g.Claim(c.node.ID()) {
	case 0:
		return false
	case c.node.identity.clusterFile().Group(g.ID).Claim:
		return c.hasVoteFloor(r, g.VoteFloor())
	}
	if !r.life.forgetting {
		r.life.forgetting = true
		log := r.log.Warn
		if g.CreatedAtRunTime() && !g.Members.IsVoter(c.node.ID()) {
			log = r.log.Info // The group moves back here, and counts on nothing that the earlier replica had.
		}
		log("this node has had a replica of the group before; the new one asks all voters what it has missed")
		r.runOnOwner(func(d *driver) { d.loss.inherited = true })
	}
	c.wakeBy(c.now + 1)
	return r.life.lossRecorded.Load()
}

// hasVoteFloor sets the vote floor of a new replica, and reports whether that is durable.
func (c *catalogLoop) hasVoteFloor(r *replica, floor EntryID) bool {
	if floor == (EntryID{}) {
		return true
	}
	if !r.life.forgetting {
		r.life.forgetting = true
		r.runOnOwner(func(d *driver) { d.loss.beginAt(floor) })
	}
	c.wakeBy(c.now + 1)
	return r.life.lossRecorded.Load()
}

// firstTerm returns the term of a replica that has stored none. No election has this term, so it need not be durable.
//
// A log that is created at run time may have the name of a dropped one. A reader that resumes knows only an index and
// a term, so the two logs must share no term. The new log therefore skips one term for each millisecond from the
// start of the timeline to its creation. That stays below a later timeline, which counts microseconds.
func (r *replica) firstTerm() Term {
	n := r.node
	if r.opts.Factory != nil || !r.createdAtRunTime() {
		return 0
	}
	if g := n.catalog.state().Group(r.definition()); g != nil && g.Active {
		if _, member := g.Members.Member(n.ID()); !member || !g.Initial {
			return 0 // The log runs already, and a higher term would depose its leader.
		}
	}
	timeline := n.identity.timeline.current()
	created := Term(r.opts.ID) // in Unix milliseconds
	if created <= timeline/1000 {
		return 0 // The log was restored.
	}
	return timeline + created - timeline/1000
}

// boot gives a replica the members with which its group begins. No entry has them.
func (c *catalogLoop) boot(r *replica, g *catalog.Group) {
	switch {
	case g == nil || !g.Initial || g.Dropped: // The catalog has no first members for it.
	case r.failed() || r.life.dormant.Load(): // A dormant replica may replace one that has voted.
	case len(r.configuration.Load().Configuration.Members) == 0:
		c.setFirstMembers(r, g.Members)
	}
}

// setFirstMembers starts to write the first members of a replica that has none.
func (c *catalogLoop) setFirstMembers(r *replica, first Configuration) {
	if _, member := first.Member(c.node.ID()); !member || !c.reached(r.life.bootAt) {
		return
	}
	r.life.bootAt = c.after(c.node.opts.ElectionTimeout)
	c.wakeBy(r.life.bootAt)
	// The catalog may not know that the group has grown, so a sole voter that has lost its votes waits for
	// another member to name the voters.
	loss := r.status.loss.Load()
	if (loss != nil && loss.votesLost && len(first.Voters()) == 1) || r.life.booting.Load() {
		return
	}
	r.life.booting.Store(true)
	r.writes.push(writeBatch{job: func() error {
		defer r.life.booting.Store(false)
		if err := r.ledger.SetFirstMembers(first); err != nil {
			r.log.Warn("the group's first members can't be recorded; trying again", "err", err)
			return nil
		}
		r.tellCore(func(core *raft.Core) { core.SetFirstMembers(first) })
		return nil
	}})
	c.node.syncer.work.add(r)
}
