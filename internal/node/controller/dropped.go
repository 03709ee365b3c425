package controller

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// DroppedLogs lets the archive read the retired replicas of dropped groups (docs/internals/adr/0011). It implements
// that part of witness.Node, which has the full contract. Any goroutine.
type DroppedLogs struct{ node *Controller }

// ExpectArchive makes the files of dropped groups wait for an archiver that has yet to start.
func (d *DroppedLogs) ExpectArchive() { d.node.archiveExpected.Store(true) }

// ExpectsArchive reports whether ExpectArchive was called.
func (d *DroppedLogs) ExpectsArchive() bool { return d.node.archiveExpected.Load() }

// DroppedGroups returns the groups that the catalog lists as dropped.
func (d *DroppedLogs) DroppedGroups() []raft.GroupID {
	s := d.node.Catalog.State()
	dropped := slices.Clone(s.Dropped)
	for _, g := range s.Groups {
		if g.Dropped && g.Active { // One that never started may share its ID with one that has.
			dropped = append(dropped, g.ID)
		}
	}
	return dropped
}

// DroppedReplicas returns the dropped groups whose retired replicas wait for the archive.
func (d *DroppedLogs) DroppedReplicas() (ids []raft.GroupID) {
	for _, g := range d.node.Catalog.retiredReplicas() {
		if g.Dropped && d.node.closed.get(g.ID).state < releasedByArchive {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// UnreleasedDrops is like DroppedReplicas, but includes the replicas that have yet to retire. The result is sorted.
func (d *DroppedLogs) UnreleasedDrops() []raft.GroupID {
	var ids []raft.GroupID
	s := d.node.Catalog.State()
	for _, g := range d.node.identity.HeldGroups() {
		if s.IsDropped(catalog.Definition(g)) && d.node.closed.get(g.ID).state < releasedByArchive {
			ids = append(ids, g.ID)
		}
	}
	ids = append(ids, d.DroppedReplicas()...) // They are read last, so that one that retires meanwhile is not missed.
	slices.Sort(ids)
	return slices.Compact(ids)
}

// NoteArchived records that a backup has added a replica's log, and releases the replica.
func (d *DroppedLogs) NoteArchived(id raft.GroupID) {
	d.node.closed.edit(id, func(r *closedReplica) { r.archived = true })
	d.ReleaseDropped(id)
}

// ReleaseDropped records that the archive won't open a replica's files again.
func (d *DroppedLogs) ReleaseDropped(id raft.GroupID) {
	d.node.closed.advance(id, releasedByArchive)
}

// NoteAttempt records that a backup of some replicas has ended, whatever its result.
func (d *DroppedLogs) NoteAttempt(ids []raft.GroupID) {
	for _, id := range ids {
		d.node.closed.advance(id, backupTried)
	}
}

// NeededReplicas returns the replicas that only the archive keeps from being deleted, if the disk is full.
func (d *DroppedLogs) NeededReplicas() (ids []raft.GroupID) {
	c := d.node.Catalog
	if !c.isOutOfSpace() {
		return nil
	}
	for _, g := range c.retiredReplicas() {
		if g.Dropped && c.isDue(g, true) && d.node.closed.get(g.ID).isHeld() && !c.mayBeReplaced(g) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// ReadDropped opens a retired replica and calls read. The files are not deleted meanwhile. The error wraps
// fs.ErrNotExist if they were released before.
func (d *DroppedLogs) ReadDropped(id raft.GroupID, read func(witness.DroppedReplica)) error {
	n := d.node
	retired := n.Catalog.retiredReplicas()
	i := slices.IndexFunc(retired, func(g identity.Group) bool { return g.ID == id })
	closed := d.node.closed.edit(id, func(r *closedReplica) { r.reading = r.state < releasedByArchive })
	defer d.node.closed.edit(id, func(r *closedReplica) { r.reading = false })
	if !closed.reading || i < 0 {
		return fmt.Errorf("node: the files of the dropped group %d: %w", id, fs.ErrNotExist)
	}
	g := retired[i]
	lo := n.LedgerOptions(config.GroupOptions{ID: id}, n.Opts.Logger.With("group", g.Name))
	lo.FS = n.Opts.FS // The journal has released the directory.
	log, err := ledger.Open(lo)
	if err != nil {
		return fmt.Errorf("node: opening the log of the dropped group %q: %w", g.Name, err)
	}
	d.node.closed.noteEnd(id, log)
	snapshots := closed.snapshots
	if snapshots == nil {
		belongsTo := snapshot.Identity{Cluster: n.ClusterHash, Group: id, Incarnation: datadir.Incarnation}
		snapshots, err = snapshot.View(n.Opts.FS, datadir.Snapshots(lo.Dir), belongsTo)
	}
	if err == nil {
		read(witness.DroppedReplica{
			Definition: g.Definition, Placement: g.Placement, Closed: time.Unix(int64(g.Retired)+1, 0),
			Revision: int64(closed.revision), Log: log, Snapshots: snapshots,
		})
	}
	return errors.Join(err, log.Close())
}

// EndOf returns how a closed replica's log ends, or nil until this process has closed or read that log.
func (d *DroppedLogs) EndOf(id raft.GroupID) *LogEnd { return d.node.closed.get(id).end }

// KeptEnds returns the last entries of those of some logs that this node has archived, or keeps for its archive. It
// does not block.
func (d *DroppedLogs) KeptEnds(ids []raft.GroupID) map[raft.GroupID]raft.EntryID {
	if len(ids) == 0 || !d.ExpectsArchive() {
		return nil
	}
	waiting := d.DroppedReplicas()
	ends := map[raft.GroupID]raft.EntryID{}
	for _, id := range ids {
		if r := d.node.closed.get(id); r.end != nil && (r.archived || slices.Contains(waiting, id)) {
			ends[id] = r.end.Last
		}
	}
	// This follows the read, so that a node which leaves later answers for those logs itself.
	if d.node.Self.Leaving.Load() {
		return nil
	}
	return ends
}
