package node

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// This file lets the archive read the retired replicas of dropped groups (docs/internals/adr/0011).

// maxArchiveWait is how much longer than Options.KeepDropped a replica's files wait for the archive.
const maxArchiveWait = 24 * time.Hour

// closedReplicas has what the node knows of its closed replicas, until their files are deleted. Any goroutine.
type closedReplicas struct {
	mu   sync.Mutex
	byID map[GroupID]closedReplica
}

// closedState says how far a closed replica is on its way to deletion. It only rises. At 0, no backup was tried yet.
type closedState int

const (
	// backupTried: a backup of the files has ended, whatever its result.
	backupTried closedState = iota + 1
	// releasedByArchive: the archive won't open the files again.
	releasedByArchive
	// filesDeleted: the files are deleted, although the node file still lists the replica.
	filesDeleted
)

type closedReplica struct {
	state closedState
	// reading is set while the archive has the files open, which can outlast their release.
	reading bool
	// archived is set once a backup has added the replica's log. A release has other causes too.
	archived bool
	// end is nil until this process has closed the log, or has read it.
	end *logEnd
	// closingNote is zero unless this process has closed the replica.
	closingNote
}

// logEnd is how the log of a closed replica ends.
type logEnd struct {
	last    EntryID
	members raft.Configuration
}

func (c *closedReplicas) noteEnd(id GroupID, log *ledger.Ledger) {
	all := log.Configurations()
	end := &logEnd{last: log.Last(), members: all[len(all)-1].Configuration}
	c.edit(id, func(r *closedReplica) { r.end = end })
}

// closingNote has what the files of a replica don't show.
type closingNote struct {
	// at is in Unix seconds.
	at       uint64
	revision statemachine.Revision
	// snapshots is the only store that can read checkpoints.
	snapshots *snapshot.Store
	// onFullDisk is set if the group was dropped while the node was out of space.
	onFullDisk bool
}

// advance raises a replica's state.
func (c *closedReplicas) advance(id GroupID, to closedState) {
	c.edit(id, func(r *closedReplica) { r.state = max(r.state, to) })
}

// edit changes a replica's state, and returns the result.
func (c *closedReplicas) edit(id GroupID, change func(*closedReplica)) closedReplica {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = map[GroupID]closedReplica{}
	}
	r := c.byID[id]
	change(&r)
	c.byID[id] = r
	return r
}

func (c *closedReplicas) get(id GroupID) closedReplica {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[id]
}

func (c *closedReplicas) forget(id GroupID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byID, id)
}

// note remembers what the files of a replica that is about to close don't show.
func (c *closedReplicas) note(r *replica, onFullDisk bool) {
	var revision statemachine.Revision
	if m, ok := (&Group{r}).Machine().(interface{ Revision() statemachine.Revision }); ok {
		revision = m.Revision()
	}
	note := closingNote{
		at: r.node.catalog.unixSeconds(), revision: revision, snapshots: r.snapshots.store, onFullDisk: onFullDisk,
	}
	c.edit(r.opts.ID, func(x *closedReplica) { *x = closedReplica{closingNote: note} })
}

// takeFromArchive reports whether the files of a retired replica may be deleted, and if so keeps the archive from them.
func (c *catalogLoop) takeFromArchive(g identity.Group, outOfSpace bool) bool {
	n := c.node
	if !g.Dropped {
		return true
	}
	overdue := c.unixSeconds() >= g.Retired+uint64((n.opts.KeepDropped+maxArchiveWait)/time.Second)
	inTheWay := outOfSpace && n.witness.closed.get(g.ID).state >= backupTried // The groups that remain come first.
	var waits bool
	switch {
	case (overdue || inTheWay) && !c.mayBeReplaced(g):
	case n.witness.closed.get(g.ID).closingNote == (closingNote{}) && !c.reached(c.openingEnds()):
		waits = true // After a restart, the program has yet to say whether it archives.
	default:
		// The archiver starts only once the other groups are open, which can take minutes.
		waits = n.witness.archiveExpected.Load() || n.witness.archived.Load()
	}
	if !waits {
		n.witness.closed.advance(g.ID, releasedByArchive)
	}
	if outOfSpace {
		c.wakeBy(c.after(time.Second)) // The archive does not wake the loop.
	}
	return !n.witness.closed.get(g.ID).isHeld()
}

// isHeld reports whether the archive has the files open, or may still open them.
func (r closedReplica) isHeld() bool { return r.reading || r.state < releasedByArchive }

// mayBeReplaced reports whether a restore may have replaced a dropped group. Nobody has asked to delete that group's
// data, so its files wait for the archive without a limit. Any goroutine.
func (c *catalogLoop) mayBeReplaced(g identity.Group) bool {
	if !c.current.Load() { // The local replica may not have applied the swap again yet.
		return g.Placement != nil
	}
	// The group's replacement may have been replaced in turn.
	holder := c.state().Named(g.Name)
	return holder != nil && !holder.Dropped && holder.Replaces() >= g.ID
}

func (w *witnessState) DroppedGroups() []GroupID {
	s := w.node.catalog.state()
	dropped := slices.Clone(s.Dropped)
	for _, g := range s.Groups {
		if g.Dropped && g.Active { // One that never started may share its ID with one that has.
			dropped = append(dropped, g.ID)
		}
	}
	return dropped
}

func (w *witnessState) DroppedReplicas() (ids []GroupID) {
	for _, g := range w.node.catalog.retiredReplicas() {
		if g.Dropped && w.closed.get(g.ID).state < releasedByArchive {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

func (w *witnessState) UnreleasedDrops() []GroupID {
	var ids []GroupID
	s := w.node.catalog.state()
	for _, g := range w.node.identity.heldGroups() {
		if s.IsDropped(catalog.Definition(g)) && w.closed.get(g.ID).state < releasedByArchive {
			ids = append(ids, g.ID)
		}
	}
	ids = append(ids, w.DroppedReplicas()...) // They are read last, so that one that retires meanwhile is not missed.
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (w *witnessState) NoteArchived(id GroupID) {
	w.closed.edit(id, func(r *closedReplica) { r.archived = true })
	w.ReleaseDropped(id)
}

func (w *witnessState) ReleaseDropped(id GroupID) { w.closed.advance(id, releasedByArchive) }

func (w *witnessState) NoteAttempt(ids []GroupID) {
	for _, id := range ids {
		w.closed.advance(id, backupTried)
	}
}

func (w *witnessState) NeededReplicas() (ids []GroupID) {
	c := w.node.catalog
	if !c.isOutOfSpace() {
		return nil
	}
	for _, g := range c.retiredReplicas() {
		if g.Dropped && c.isDue(g, true) && w.closed.get(g.ID).isHeld() && !c.mayBeReplaced(g) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

func (w *witnessState) ReadDropped(id GroupID, read func(witness.DroppedReplica)) error {
	n := w.node
	retired := n.catalog.retiredReplicas()
	i := slices.IndexFunc(retired, func(g identity.Group) bool { return g.ID == id })
	closed := w.closed.edit(id, func(r *closedReplica) { r.reading = r.state < releasedByArchive })
	defer w.closed.edit(id, func(r *closedReplica) { r.reading = false })
	if !closed.reading || i < 0 {
		return fmt.Errorf("node: the files of the dropped group %d: %w", id, fs.ErrNotExist)
	}
	g := retired[i]
	lo := n.ledgerOptions(GroupOptions{ID: id}, n.opts.Logger.With("group", g.Name))
	lo.FS = n.opts.FS // The journal has released the directory.
	log, err := ledger.Open(lo)
	if err != nil {
		return fmt.Errorf("node: opening the log of the dropped group %q: %w", g.Name, err)
	}
	w.closed.noteEnd(id, log)
	snapshots := closed.snapshots
	if snapshots == nil {
		owner := snapshot.Identity{Cluster: n.cluster, Group: id, Incarnation: datadir.Incarnation}
		snapshots, err = snapshot.View(n.opts.FS, datadir.Snapshots(lo.Dir), owner)
	}
	if err == nil {
		read(witness.DroppedReplica{
			Definition: g.Definition, Placement: g.Placement, Closed: time.Unix(int64(g.Retired)+1, 0),
			Revision: int64(closed.revision), Log: log, Snapshots: snapshots,
		})
	}
	return errors.Join(err, log.Close())
}
