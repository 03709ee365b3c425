package controller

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
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// This file deletes the files of retired replicas (docs/internals/adr/0015).

// retiredReplicas returns the replicas whose files are yet to be deleted. Any goroutine.
//
// A disk without a free block can't record that a replica is retired, so there a closed replica of a dropped group
// counts too; see deleteReplica.
func (c *Loop) retiredReplicas() (retired []identity.Group) {
	n := c.node
	var unrecorded []model.HeldGroup
	if c.lacksSpaceForFiles() {
		unrecorded = slices.DeleteFunc(slices.Clone(n.identity.HeldGroups()), func(g model.HeldGroup) bool {
			return !c.lacksSpaceToRetire(catalog.Definition(g))
		})
	}
	file := n.identity.ClusterFile() // It is read last, so that a replica that retires meanwhile is not missed.
	for _, g := range file.Groups {
		if g.Retired != 0 && !slices.Contains(unrecorded, model.HeldGroup(g.Definition)) {
			g.Dropped = g.Dropped || c.State().IsDropped(g.Definition) // A full disk keeps the file out of date.
			retired = append(retired, g)
		}
	}
	for _, held := range unrecorded {
		if closed := n.closed.get(held.ID); closed.state != filesDeleted {
			retired = append(retired, identity.Group{
				Definition: catalog.Definition(held), Placement: file.Group(held.ID).Placement,
				Dropped: true, Retired: cmp.Or(closed.at, c.node.UnixSeconds()),
			})
		}
	}
	return retired
}

// lacksSpaceToRetire reports whether a dropped group's replica is closed, and the disk is too full to record that.
func (c *Loop) lacksSpaceToRetire(d catalog.Definition) bool {
	if !c.lacksSpaceForFiles() {
		return false
	}
	closed, _ := c.closing.Load(d.ID)
	return closed == true && c.State().IsDropped(d)
}

func (c *Loop) lacksSpaceForFiles() bool {
	problem := c.problem.Load()
	return problem != nil && fs.IsFull(*problem)
}

// isOutOfSpace reports whether the node refuses writes that it would take if it had more disk space. A lack of file
// descriptors also refuses writes, but is no reason to delete data early.
func (c *Loop) isOutOfSpace() bool {
	return c.lacksSpaceForFiles() || c.node.IsFull()
}

// isDue reports whether the delay before the deletion of a retired replica is over.
func (c *Loop) isDue(g identity.Group, outOfSpace bool) bool {
	keep := c.node.Opts.KeepDropped
	switch {
	case c.node.UnixSeconds() >= g.Retired+uint64(keep/time.Second):
		return true
	case !g.Dropped:
		return false // The group is in use, and this copy is what remains if its other nodes fail.
	case keep > config.DefaultKeepDropped:
		return false // The operator has asked for that time.
	default:
		// The machine's state goes first, which may end the shortage for a moment.
		return outOfSpace || c.node.closed.get(g.ID).onFullDisk
	}
}

// deleteRetired deletes the files of one replica whose delay is over.
func (c *Loop) deleteRetired() {
	n := c.node
	retired := c.retiredReplicas()
	if len(retired) == 0 {
		return
	}
	c.wakeBy(c.after(min(time.Minute, max(time.Second, n.Opts.KeepDropped/4))))
	outOfSpace := c.isOutOfSpace()
	for _, g := range retired {
		if !c.isDue(g, outOfSpace) || !c.reached(c.deleteAt[g.ID]) {
			continue
		}
		// A crash has interrupted the retirement of a held replica, so the program may open it again.
		held := slices.Contains(n.identity.HeldGroups(), model.HeldGroup(g.Definition))
		if held && !c.lacksSpaceToRetire(g.Definition) {
			continue
		}
		if !c.takeFromArchive(g, outOfSpace) {
			continue
		}
		err := c.node.TryWithGroupsLocked(func() error { return c.deleteReplica(g) })
		if err == nil && outOfSpace && g.Dropped {
			n.Opts.Logger.Info("the disk is full, so the files of a dropped group are deleted now", "group", g.Name)
		}
		if err == nil || err == replica.ErrGroupsLocked || err == config.ErrClosed {
			delete(c.deleteAt, g.ID)
			c.wakeBy(c.now + 1)
			return
		}
		if c.deleteAt[g.ID] == 0 {
			n.Opts.Logger.Warn("a retired replica can't be deleted; trying again", "group", g.Name, "err", err)
		}
		c.deleteAt[g.ID] = c.after(config.QueryTimeouts * n.Opts.ElectionTimeout)
	}
}

// deleteReplica deletes the files of a replica if it is still retired. The groups are locked.
func (c *Loop) deleteReplica(g identity.Group) error {
	n := c.node
	unrecorded := c.lacksSpaceToRetire(g.Definition)
	if n.Replica(g.ID) != nil || (n.identity.ClusterFile().Group(g.ID).Retired == 0 && !unrecorded) {
		return nil
	}
	dir := n.GroupDir(g.ID)
	if unrecorded {
		// The node file still lists the replica, so without a mark a restart would take the missing files for damage.
		if err := ledger.Discard(n.Opts.FS, dir, datadir.DroppedFile); err != nil {
			return fmt.Errorf("emptying %s: %w", dir, err)
		}
		n.closed.advance(g.ID, filesDeleted)
		return nil
	}
	if err := errors.Join(n.Opts.FS.RemoveAll(dir), n.Opts.FS.SyncDir(path.Dir(dir))); err != nil {
		return fmt.Errorf("deleting %s: %w", dir, err)
	}
	defer n.closed.forget(g.ID)
	return n.identity.UpdateCluster(func(f *identity.File) {
		f.Edit(g.Definition, func(g *identity.Group) { g.Retired = 0 })
	})
}
