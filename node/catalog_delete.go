package node

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// This file deletes the files of retired replicas (docs/internals/adr/0015).

const defaultKeepDropped = time.Hour

// retiredReplicas returns the replicas whose files are yet to be deleted. Any goroutine.
//
// A disk without a free block can't record that a replica is retired, so there a closed replica of a dropped group
// counts too; see deleteReplica.
func (c *catalogLoop) retiredReplicas() (retired []identity.Group) {
	n := c.node
	var unrecorded []HeldGroup
	if c.lacksSpaceForFiles() {
		unrecorded = slices.DeleteFunc(slices.Clone(n.identity.heldGroups()), func(g HeldGroup) bool {
			return !c.lacksSpaceToRetire(catalog.Definition(g))
		})
	}
	file := n.identity.clusterFile() // It is read last, so that a replica that retires meanwhile is not missed.
	for _, g := range file.Groups {
		if g.Retired != 0 && !slices.Contains(unrecorded, HeldGroup(g.Definition)) {
			g.Dropped = g.Dropped || c.state().IsDropped(g.Definition) // A full disk keeps the file out of date.
			retired = append(retired, g)
		}
	}
	for _, held := range unrecorded {
		if closed := n.witness.closed.get(held.ID); closed.state != filesDeleted {
			retired = append(retired, identity.Group{
				Definition: catalog.Definition(held), Placement: file.Group(held.ID).Placement,
				Dropped: true, Retired: cmp.Or(closed.at, c.unixSeconds()),
			})
		}
	}
	return retired
}

// lacksSpaceToRetire reports whether a dropped group's replica is closed, and the disk is too full to record that.
func (c *catalogLoop) lacksSpaceToRetire(d catalog.Definition) bool {
	if !c.lacksSpaceForFiles() {
		return false
	}
	closed, _ := c.closing.Load(d.ID)
	return closed == true && c.state().IsDropped(d)
}

func (c *catalogLoop) lacksSpaceForFiles() bool {
	problem := c.problem.Load()
	return problem != nil && fs.IsFull(*problem)
}

// isOutOfSpace reports whether the node refuses writes that it would take if it had more disk space. A lack of file
// descriptors also refuses writes, but is no reason to delete data early.
func (c *catalogLoop) isOutOfSpace() bool {
	n := c.node
	if c.lacksSpaceForFiles() || (n.engines.waiting.Load() && fs.IsFull(engineWait(n))) {
		return true
	}
	return slices.ContainsFunc(n.replicas(), func(r *replica) bool {
		return r.space.lacking.Load() && fs.IsFull(r.ledger.Shortage())
	})
}

// isDue reports whether the delay before the deletion of a retired replica is over.
func (c *catalogLoop) isDue(g identity.Group, outOfSpace bool) bool {
	keep := c.node.opts.KeepDropped
	switch {
	case c.unixSeconds() >= g.Retired+uint64(keep/time.Second):
		return true
	case !g.Dropped:
		return false // The group is in use, and this copy is what remains if its other nodes fail.
	case keep > defaultKeepDropped:
		return false // The operator has asked for that time.
	default:
		// The machine's state goes first, which may end the shortage for a moment.
		return outOfSpace || c.node.witness.closed.get(g.ID).onFullDisk
	}
}

// deleteRetired deletes the files of one replica whose delay is over.
func (c *catalogLoop) deleteRetired() {
	n := c.node
	retired := c.retiredReplicas()
	if len(retired) == 0 {
		return
	}
	c.wakeBy(c.after(min(time.Minute, max(time.Second, n.opts.KeepDropped/4))))
	outOfSpace := c.isOutOfSpace()
	for _, g := range retired {
		if !c.isDue(g, outOfSpace) || !c.reached(c.deleteAt[g.ID]) {
			continue
		}
		// A crash has interrupted the retirement of a held replica, so the program may open it again.
		if slices.Contains(n.identity.heldGroups(), HeldGroup(g.Definition)) && !c.lacksSpaceToRetire(g.Definition) {
			continue
		}
		if !c.takeFromArchive(g, outOfSpace) {
			continue
		}
		err := c.withGroupsLocked(func() error { return c.deleteReplica(g) })
		if err == nil && outOfSpace && g.Dropped {
			n.opts.Logger.Info("the disk is full, so the files of a dropped group are deleted now", "group", g.Name)
		}
		if err == nil || err == errGroupsLocked || err == ErrClosed {
			delete(c.deleteAt, g.ID)
			c.wakeBy(c.now + 1)
			return
		}
		if c.deleteAt[g.ID] == 0 {
			n.opts.Logger.Warn("a retired replica can't be deleted; trying again", "group", g.Name, "err", err)
		}
		c.deleteAt[g.ID] = c.after(queryTimeouts * n.opts.ElectionTimeout)
	}
}

// deleteReplica deletes the files of a replica if it is still retired. groupsMu is held.
func (c *catalogLoop) deleteReplica(g identity.Group) error {
	n := c.node
	unrecorded := c.lacksSpaceToRetire(g.Definition)
	if n.replica(g.ID) != nil || (n.identity.clusterFile().Group(g.ID).Retired == 0 && !unrecorded) {
		return nil
	}
	dir := n.groupDir(g.ID)
	if unrecorded {
		// The node file still lists the replica, so without a mark a restart would take the missing files for damage.
		if err := ledger.Discard(n.opts.FS, dir, datadir.DroppedFile); err != nil {
			return fmt.Errorf("emptying %s: %w", dir, err)
		}
		n.witness.closed.advance(g.ID, filesDeleted)
		return nil
	}
	if err := errors.Join(n.opts.FS.RemoveAll(dir), n.opts.FS.SyncDir(path.Dir(dir))); err != nil {
		return fmt.Errorf("deleting %s: %w", dir, err)
	}
	defer n.witness.closed.forget(g.ID)
	return n.identity.updateCluster(func(f *identity.File) {
		f.Edit(g.Definition, func(g *identity.Group) { g.Retired = 0 })
	})
}

// isMarkedDropped reports whether deleteReplica has begun to delete the files of a replica that is being opened.
func (r *replica) isMarkedDropped() bool {
	n := r.node
	names, _ := n.opts.FS.List(n.groupDir(r.opts.ID)) // Opening the log reports any error.
	return slices.Contains(names, datadir.DroppedFile) && slices.Contains(n.identity.heldGroups(), r.opts.heldGroup())
}

// dropRemainingState drops what the machine of such a replica may have kept for lack of space.
func (r *replica) dropRemainingState() {
	if r.opts.Factory == nil {
		return
	}
	machines := machineSet{r: r, factory: r.opts.Factory}
	epochs, err := r.opts.Factory.Epochs(uint64(r.opts.ID), r.node.groupDir(r.opts.ID))
	for _, epoch := range epochs {
		err = errors.Join(err, r.opts.Factory.Drop(machines.place(epoch)))
	}
	if err != nil {
		r.log.Warn("the state of the dropped group could not be deleted", "err", err)
	}
}
