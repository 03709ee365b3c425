package controller

import (
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// This file follows a closed replica until its files are deleted, which may have to wait for the archive.

// maxArchiveWait is how much longer than Options.KeepDropped a replica's files wait for the archive.
const maxArchiveWait = 24 * time.Hour

// closedReplicas has what the node knows of its closed replicas, until their files are deleted. Any goroutine.
type closedReplicas struct {
	mu   sync.Mutex
	byID map[raft.GroupID]closedReplica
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

// closedReplica is what the node knows of one closed replica.
type closedReplica struct {
	state closedState
	// reading is set while the archive has the files open, which can outlast their release.
	reading bool
	// archived is set once a backup has added the replica's log. A release has other causes too.
	archived bool
	// end is nil until this process has closed the log, or has read it.
	end *LogEnd
	// closingNote is zero unless this process has closed the replica.
	closingNote
}

// LogEnd is how the log of a closed replica ends.
type LogEnd struct {
	Last    raft.EntryID
	Members raft.Configuration
}

// noteEnd records how an open log ends.
func (c *closedReplicas) noteEnd(id raft.GroupID, log *ledger.Ledger) {
	all := log.Configurations()
	end := &LogEnd{Last: log.Last(), Members: all[len(all)-1].Configuration}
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
func (c *closedReplicas) advance(id raft.GroupID, to closedState) {
	c.edit(id, func(r *closedReplica) { r.state = max(r.state, to) })
}

// edit changes a replica's state, and returns the result.
func (c *closedReplicas) edit(id raft.GroupID, change func(*closedReplica)) closedReplica {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = map[raft.GroupID]closedReplica{}
	}
	r := c.byID[id]
	change(&r)
	c.byID[id] = r
	return r
}

func (c *closedReplicas) get(id raft.GroupID) closedReplica {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[id]
}

func (c *closedReplicas) forget(id raft.GroupID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byID, id)
}

// note remembers what the files of a replica that is about to close don't show.
func (c *closedReplicas) note(r *replica.Replica, at uint64, onFullDisk bool) {
	var revision statemachine.Revision
	if m, ok := r.Group().Machine().(interface{ Revision() statemachine.Revision }); ok {
		revision = m.Revision()
	}
	note := closingNote{
		at: at, revision: revision, snapshots: r.SnapshotStore(), onFullDisk: onFullDisk,
	}
	c.edit(r.ID(), func(x *closedReplica) { *x = closedReplica{closingNote: note} })
}

// takeFromArchive reports whether the files of a retired replica may be deleted, and if so keeps the archive from them.
func (c *Loop) takeFromArchive(g identity.Group, outOfSpace bool) bool {
	n := c.node
	if !g.Dropped {
		return true
	}
	overdue := c.node.UnixSeconds() >= g.Retired+uint64((n.Opts.KeepDropped+maxArchiveWait)/time.Second)
	inTheWay := outOfSpace && n.closed.get(g.ID).state >= backupTried // The groups that remain come first.
	var waits bool
	switch {
	case (overdue || inTheWay) && !c.mayBeReplaced(g):
	case n.closed.get(g.ID).closingNote == (closingNote{}) && !c.reached(c.openingEnds()):
		waits = true // After a restart, the program has yet to say whether it archives.
	default:
		// The archiver starts only once the other groups are open, which can take minutes.
		waits = n.archiveExpected.Load() || n.Self.Archived.Load()
	}
	if !waits {
		n.closed.advance(g.ID, releasedByArchive)
	}
	if outOfSpace {
		c.wakeBy(c.after(time.Second)) // The archive does not wake the loop.
	}
	return !n.closed.get(g.ID).isHeld()
}

// isHeld reports whether the archive has the files open, or may still open them.
func (r closedReplica) isHeld() bool { return r.reading || r.state < releasedByArchive }

// mayBeReplaced reports whether a restore may have replaced a dropped group. Nobody has asked to delete that group's
// data, so its files wait for the archive without a limit. Any goroutine.
func (c *Loop) mayBeReplaced(g identity.Group) bool {
	if !c.current.Load() { // The local replica may not have applied the swap again yet.
		return g.Placement != nil
	}
	// The group's replacement may have been replaced in turn.
	holder := c.State().Named(g.Name)
	return holder != nil && !holder.Dropped && holder.Replaces() >= g.ID
}
