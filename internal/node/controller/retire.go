package controller

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// This file closes and retires the replica of a group that was dropped or has moved (docs/internals/adr/0015).

// hasMoved reports whether both the catalog and the replica say that the group no longer needs this node.
// A node that leaves the cluster keeps its data.
func (c *Loop) hasMoved(r *replica.Replica, s *catalog.State, g *catalog.Group) bool {
	self := c.node.ID()
	switch {
	case g == nil || !g.CreatedAtRunTime():
		return false // Only a placed group moves.
	case !g.Active || g.Imported:
		return false // The catalog does not know the group's members yet.
	case s.Places(g, self) || !s.Node(self).Stays():
		return false
	case s.Automatic() && s.Changing(g, self):
		// The leader may still act on a cancelled move. A second replica under the same registration would wait for all
		// voters.
		return false
	}
	members := r.Members()
	if _, member := members.Configuration.Member(self); member && members.ID.Index > g.At {
		return false // It was added again, and the leader may give it a vote because this replica has answered.
	}
	// If the group has moved on while this node was down, none of the members that it knows may be left to tell it.
	outdated := s.Automatic() && members.ID.Index < g.At
	return outdated || r.IsRemoved() || !members.Configuration.IsVoter(self)
}

// close closes a replica for good.
func (c *Loop) close(r *replica.Replica) {
	if r.ClosedError() != nil {
		return
	}
	r.Log.Info("the group was dropped or has moved; its log is kept for a while", "keep", c.node.Opts.KeepDropped)
	c.closing.Store(r.ID(), false)
	c.node.closed.note(r, c.node.UnixSeconds(), c.isOutOfSpace() && c.State().IsDropped(r.Definition()))
	c.node.CloseReplica(r, config.ErrGroupDropped, func(err error) {
		if r.StateRemains() {
			c.undropped.Store(r.ID(), r)
			err = nil
		}
		if err != nil && !errors.Is(err, config.ErrClosed) {
			r.Log.Error("the replica could not be closed; it is removed after a restart", "err", err)
		}
		if err == nil {
			c.node.closed.noteEnd(r.ID(), r.Ledger)
		}
		c.closing.Store(r.ID(), err == nil)
		c.Announce()
	})
}

// closeUnopened gives up on a held replica that is not open, if it was dropped, or is empty and unknown to the
// catalog. It waits for a while, as only an open replica can drop the state of its machine.
func (c *Loop) closeUnopened(s *catalog.State, d catalog.Definition) error {
	n := c.node
	if _, closing := c.closing.Load(d.ID); closing || n.Replica(d.ID) != nil {
		return nil
	}
	refused := n.identity.ClusterFile().Group(d.ID).Claim != 0 && s.Group(d) == nil && s.CheckDeclare(d) != nil
	if (!refused && !s.IsDropped(d)) || !c.reached(c.openingEnds()) {
		return nil
	}
	return c.node.TryWithGroupsLocked(func() error {
		if n.Replica(d.ID) == nil {
			c.closing.Store(d.ID, false)
			n.AbandonRepair(d.ID, func() { // The peers no longer have the group.
				c.closing.Store(d.ID, true)
				c.Announce()
			})
		}
		return nil
	})
}

// retireClosed removes the closed replicas from the node file. The cluster file is the commit point.
func (c *Loop) retireClosed(s *catalog.State) error {
	n := c.node
	for _, g := range n.identity.HeldGroups() {
		if err := c.closeUnopened(s, catalog.Definition(g)); err != nil {
			return err
		}
	}
	retires := func(g model.HeldGroup) bool {
		closed, closing := c.closing.Load(g.ID)
		_, undropped := c.undropped.Load(g.ID)
		return closing && closed.(bool) && !undropped
	}
	dropErr := c.dropRemainingStates()
	if !slices.ContainsFunc(n.identity.HeldGroups(), retires) {
		return dropErr
	}
	return c.node.TryWithGroupsLocked(func() error {
		retired, err := n.identity.RetireGroups(s, retires)
		if err != nil {
			return err
		}
		for _, g := range retired {
			c.closing.Delete(g.ID)
		}
		c.Announce()
		return dropErr
	})
}

// dropRemainingStates tries again to drop the state of the closed replicas. An engine needs space even for that.
func (c *Loop) dropRemainingStates() (failed error) {
	for id, r := range c.undropped.Range {
		if err := r.(*replica.Replica).DropState(); err != nil {
			failed = fmt.Errorf("dropping the state of group %q: %w", r.(*replica.Replica).Name(), err)
		} else {
			c.undropped.Delete(id)
		}
	}
	return failed
}
