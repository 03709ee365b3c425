package node

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file takes a replica through its life: dormant, running, retired and deleted (docs/adr/0015).

// ErrGroupDropped means that a group was dropped, or that it is no longer placed on this node.
var ErrGroupDropped = errors.New("node: the group was dropped, or has moved to other nodes")

// unclaimed is the number of a replica that was created before its node knew the catalog.
const unclaimed = 1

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

	// Catalog loop only from here on.
	forgetting bool
	bootAt     uint64
	reconciliation
}

func (r *replica) definition() catalog.Definition { return catalog.Definition(r.opts.heldGroup()) }

func (n *Node) heldGroups() []HeldGroup {
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	return n.identity.Groups
}

// prepareReplica records that a new replica is dormant, if it has to be. groupsMu is held.
func (n *Node) prepareReplica(g HeldGroup) (created bool, err error) {
	d := catalog.Definition(g)
	record := n.clusterFile().Group(g.ID)
	if _, closing := n.catalog.closing.Load(g.ID); closing || record.Dropped && record.Definition == d {
		return false, ErrGroupDropped
	}
	if held, err := n.holdsGroup(g); held || err != nil || !n.needsClaims() {
		return false, err
	}
	if record.Retired != 0 {
		if err := n.deleteReplica(record); err != nil {
			return false, err
		}
	}
	n.catalog.demand()
	claim := max(n.rng.Uint64()^uint64(n.opts.Clock.Wall()), unclaimed+1) // Options.Seed may be fixed.
	return true, n.updateCluster(func(f *identity.File) {
		f.Edit(d, func(g *identity.Group) {
			g.Claim = claim
			g.Dropped = false
		})
	})
}

// needsClaims reports whether a new replica must wait for the catalog.
func (n *Node) needsClaims() bool {
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	if !n.hasCatalog() { // The only initial member must not start a group without those who have joined it.
		grown := len(n.identity.Pins) > 0 || n.hasOtherMembers() || n.runs.remembersPeers()
		return !n.actsAsOlderRelease() && !n.joined.Load() && len(n.opts.Peers) == 1 && len(n.identity.Groups) > 0 && grown
	}
	// A node that was invited while it opened its groups is no member of the catalog yet.
	r := n.catalog.replica()
	return !n.joined.Load() || !n.home.startedEmpty || n.Rollbacks() > 0 || r != nil && r.progress.synced.Load() > 0
}

// register claims this node's replicas, and releases the claims on those that it has dropped.
func (c *catalogLoop) register(s *catalog.State) {
	n := c.node
	self, held, file := s.Node(n.ID()), n.heldGroups(), n.clusterFile()
	add := func(x catalog.Register) {
		x.Node = n.ID()
		if s.Lacks(&x) {
			c.commands = append(c.commands, catalog.Command{Register: &x})
		}
	}
	for _, g := range held {
		record := file.Group(g.ID)
		x := catalog.Register{Definition: catalog.Definition(g), Placement: record.Placement}
		x.Number = cmp.Or(record.Claim, unclaimed)
		if r := n.replica(g.ID); r != nil {
			x.Members = r.configuration.Load().Configuration
			x.Started = len(x.Members.Members) > 0 || r.progress.synced.Load() > 0
			add(x)
		} else if self.Unlisted && record.Claim == 0 {
			x.Started = true
			add(x)
		}
	}
	for _, g := range s.Groups {
		if g.Dropped && !slices.Contains(held, HeldGroup(g.Definition)) {
			add(catalog.Register{Definition: g.Definition})
		}
	}
	if self.Unlisted {
		c.commands = append(c.commands, catalog.Command{Listed: n.ID()})
	}
	// As long as a node is alone, its settings say where others will reach it.
	if address := n.addressOf(raft.Member{ID: n.ID()}); len(s.Nodes) == 1 && !n.joined.Load() &&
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
		case g != nil && g.Active && !r.failed() && r.life.dormant.Load() && c.mayWake(r, g):
			waking = append(waking, r)
		}
	}
	err := n.updateCluster(func(f *identity.File) {
		for _, r := range waking {
			f.Edit(r.definition(), func(g *identity.Group) { g.Claim = 0 })
		}
		f.CopyGroups(s, func(d catalog.Definition) bool { return slices.Contains(n.identity.Groups, HeldGroup(d)) })
	})
	if err != nil {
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

// mayWake reports whether a dormant replica of an active group may take part.
func (c *catalogLoop) mayWake(r *replica, g *catalog.Group) bool {
	switch g.Claim(c.node.ID()) {
	case 0:
		return false
	case c.node.clusterFile().Group(g.ID).Claim:
		return true
	}
	if !r.life.forgetting {
		r.life.forgetting = true
		r.log.Warn("this node has had a replica of the group before; the new one asks all voters what it has missed")
		r.runOnOwner(func(d *driver) { d.loss.inherited = true })
	}
	c.wakeBy(c.now + 1)
	return r.life.lossRecorded.Load()
}

// boot gives a replica the members with which its group begins. No entry has them.
func (c *catalogLoop) boot(r *replica, g *catalog.Group) {
	if g == nil || !g.Initial || g.Dropped || r.failed() || r.life.dormant.Load() ||
		len(r.configuration.Load().Configuration.Members) > 0 {
		return
	}
	if _, member := g.Members.Member(c.node.ID()); !member || !c.reached(r.life.bootAt) {
		return
	}
	r.life.bootAt = c.after(c.node.opts.ElectionTimeout)
	c.wakeBy(r.life.bootAt)
	// The catalog may not know that the group has grown, so a sole voter that has lost its votes waits for
	// another member to name the voters.
	loss := r.status.loss.Load()
	if loss != nil && loss.votesLost && len(g.Members.Voters()) == 1 || r.life.booting.Swap(true) {
		return
	}
	r.writes.push(writeBatch{job: func() error {
		defer r.life.booting.Store(false)
		if err := r.ledger.SetFirstMembers(g.Members); err != nil {
			r.log.Warn("the group's first members can't be recorded; trying again", "err", err)
			return nil
		}
		r.tellCore(func(core *raft.Core) {
			core.SetFirstMembers(g.Members)
			r.driver.format.starting = r.opts.NewestFormat && r.ledger.Last().Index == 0 || r.driver.format.starting
		})
		return nil
	}})
	c.node.syncer.work.add(r)
}

// hasMoved reports whether both the catalog and the replica say that the group no longer needs this node.
// A node that leaves the cluster keeps its data.
func (c *catalogLoop) hasMoved(r *replica, s *catalog.State, g *catalog.Group) bool {
	self := c.node.ID()
	if g == nil || g.Placement == nil || !g.Active || g.Imported || s.Places(g, self) || !s.Node(self).Stays() {
		return false
	}
	return r.status.removed.Load() || !r.configuration.Load().Configuration.IsVoter(self)
}

// close closes a replica for good.
func (c *catalogLoop) close(r *replica) {
	if r.closedError() != nil {
		return
	}
	r.log.Info("the group was dropped or has moved; its files are kept for a while", "keep", c.node.opts.KeepDropped)
	c.closing.Store(r.opts.ID, false)
	c.node.closeReplica(r, ErrGroupDropped, func(err error) {
		if err != nil && !errors.Is(err, ErrClosed) {
			r.log.Error("the replica could not be closed; it is removed after a restart", "err", err)
		}
		c.closing.Store(r.opts.ID, err == nil)
		c.announce()
	})
}

// retireClosed removes the closed replicas from the node file. The cluster file is the commit point.
func (c *catalogLoop) retireClosed(s *catalog.State) error {
	n := c.node
	retires := func(g HeldGroup) bool {
		if closed, closing := c.closing.Load(g.ID); closing {
			return closed.(bool)
		}
		return n.replica(g.ID) == nil && s.IsDropped(catalog.Definition(g)) && n.Repairing(g.ID) == nil &&
			c.reached(c.openingEnds()) // Only an open replica can drop the state of its machine.
	}
	if !slices.ContainsFunc(n.heldGroups(), retires) {
		return nil
	}
	return n.withGroupsLocked(func() error {
		n.identityMu.Lock()
		defer n.identityMu.Unlock()
		var kept, retired []HeldGroup
		err := n.editCluster(func(f *identity.File) {
			for _, g := range n.identity.Groups {
				if !retires(g) {
					kept = append(kept, g)
					continue
				}
				retired = append(retired, g)
				f.Edit(catalog.Definition(g), func(x *identity.Group) {
					x.Claim = 0
					x.Dropped = s.IsDropped(x.Definition)
					x.Retired = max(1, n.unixSeconds())
				})
			}
		})
		if err == nil {
			err = n.editIdentity(func(id *Identity) { id.Groups = kept })
		}
		if err == nil {
			for _, g := range retired {
				c.closing.Delete(g.ID)
			}
			c.announce()
		}
		return err
	})
}

func (n *Node) unixSeconds() uint64 { return uint64(max(0, n.opts.Clock.Wall()/int64(time.Second))) }

// deleteRetired deletes the files of one replica whose delay is over.
func (c *catalogLoop) deleteRetired() error {
	n := c.node
	for _, g := range n.clusterFile().Groups {
		if g.Retired == 0 {
			continue
		}
		c.wakeBy(c.after(min(time.Minute, max(time.Second, n.opts.KeepDropped/4))))
		due := n.unixSeconds() >= g.Retired+uint64(n.opts.KeepDropped/time.Second)
		if due && !slices.Contains(n.heldGroups(), HeldGroup(g.Definition)) {
			return n.withGroupsLocked(func() error { return n.deleteReplica(n.clusterFile().Group(g.ID)) })
		}
	}
	return nil
}

// deleteReplica deletes the files of a replica if it is retired. groupsMu is held.
func (n *Node) deleteReplica(g identity.Group) error {
	if g.Retired == 0 {
		return nil
	}
	dir := n.groupDir(g.ID)
	if err := errors.Join(n.opts.FS.RemoveAll(dir), n.opts.FS.SyncDir(path.Dir(dir))); err != nil {
		return fmt.Errorf("deleting %s: %w", dir, err)
	}
	return n.updateCluster(func(f *identity.File) {
		f.Edit(g.Definition, func(g *identity.Group) { g.Retired = 0 })
	})
}
