package archiver

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file spares the archive's storage while no group changes. When one does, all groups are backed up,
// because a restore to a time needs each of them to reach that time.

const (
	// idleBackupInterval is the time between backups of an idle cluster. Each writes two files and removes one.
	idleBackupInterval = 3 * time.Minute
	// idleStandbyInterval replaces standbyInterval in an idle cluster.
	idleStandbyInterval = time.Minute
	// restingInterval replaces that, and the time between checks, once nothing has changed for busyPeriod.
	restingInterval = 15 * time.Minute
)

// activity is when a group of this node, or its number of peers, has last changed.
type activity struct {
	mu        sync.Mutex
	sum       node.Index
	connected int
	changedAt time.Time
}

// unchangedFor returns the time since a call has last found a change. Any goroutine.
func (a *Archiver) unchangedFor() time.Duration {
	a.activity.mu.Lock()
	defer a.activity.mu.Unlock()
	var sum node.Index
	for _, g := range a.host.Node.Groups() {
		if m, ok := g.Machine().(*kvmachine.Machine); ok {
			sum += kvmachine.LastChange(m)
		} else {
			sum += g.Committed()
		}
	}
	var connected int // Peers that were cut off may ask whether the cluster is alive.
	for _, p := range a.host.Node.Peers() {
		if p.Connected {
			connected++
		}
	}
	if sum != a.activity.sum || connected != a.activity.connected || a.activity.changedAt.IsZero() {
		a.activity.sum = sum
		a.activity.connected = connected
		a.activity.changedAt = time.Now()
	}
	return time.Since(a.activity.changedAt)
}

// rests reports whether the node can go for restingInterval without reading the archive.
func (a *Archiver) rests() bool {
	standing := a.standing.load()
	settled := standing == noClaim || standing == owns
	return a.unchangedFor() >= busyPeriod && settled && a.state.Problem.Load() == nil
}

type idleState struct {
	// began is when the node took its role.
	began time.Time
	// backedUp is the time of this node's last backup, or zero if that has failed. cluster is what it copied.
	backedUp time.Time
	cluster  archive.Cluster
	// changed is the time of the archive's newest change, and positions has each group's revision or last
	// index there. Both are as of the last call of follow.
	changed   time.Time
	positions []uint64
	// allQuiet means that no group needed a backup at the last call of noteQuiet.
	allQuiet bool
}

// noteChanges records the time that the backups of all groups have to reach. It goes by the revisions of stores,
// or else two writers would keep answering each other's lease renewals with backups.
func (s *idleState) noteChanges(series *archive.Series) {
	var positions []uint64
	var newest time.Time
	for _, g := range series.Groups {
		end := g.Ranges[len(g.Ranges)-1]
		if g.Kind == archive.Store {
			positions = append(positions, uint64(end.LastRevision))
		} else {
			positions = append(positions, uint64(end.LastIndex))
		}
		if end.Until.After(newest) {
			newest = end.Until
		}
	}
	if slices.Equal(positions, s.positions) {
		return
	}
	s.positions = positions
	s.changed = series.Changed
	if s.changed.After(newest) { // A renewal during a backup must not make that backup look outdated.
		s.changed = newest
	}
}

// onlyRenewed reports whether a store has done nothing but keep leases alive since its last backup.
func (h *heldLog) onlyRenewed() bool {
	m, ok := h.group.Machine().(*kvmachine.Machine)
	// A replica that is behind can't tell what the entries that it has yet to apply will change.
	return ok && h.group.KeepingUp() == nil && kvmachine.LastChange(m) <= h.archived
}

// isQuiet reports whether a group needs no backup, as far as this node can see.
func (a *Archiver) isQuiet(id node.GroupID) bool {
	until := a.progress[id].until
	age := time.Since(until)
	if !a.state.Active.Load() { // A standby knows the backups only as of its last look.
		age = a.followedAt.Sub(until)
	}
	if until.IsZero() || age >= idleBackupInterval || until.Before(a.idle.changed) || a.isWanted(id, 0) {
		return false
	}
	h := a.holds[id]
	if h == nil {
		return true
	}
	return h.group.Role().Leader != "" && (h.group.Committed() <= h.archived || h.onlyRenewed())
}

// noteQuiet counts the backups of quiet groups as current, so that nobody steps in or raises an alert.
func (a *Archiver) noteQuiet() {
	now := time.Now()
	complete := now
	a.idle.allQuiet = true
	for id, p := range a.progress {
		if a.isQuiet(id) {
			p.quiet = now
			a.progress[id] = p
			continue
		}
		a.idle.allQuiet = false
		current := p.until
		if p.quiet.After(current) {
			current = p.quiet
		}
		if current.Before(complete) {
			complete = current
		}
	}
	if last := a.state.Last.Load(); last != 0 && len(a.progress) > 0 && complete.After(time.Unix(0, last)) {
		a.state.Last.Store(complete.UnixNano())
	}
}

// isSettled reports whether the replica keeps up with its leader, and has applied all that it has received.
func (h *heldLog) isSettled() bool {
	return h.group.KeepingUp() == nil && h.group.Applied() >= h.group.Ledger().Last().Index
}

// isIdle reports whether a backup would only repeat this node's last one.
//
// A quorum confirms that for the catalog and the declared groups, so a node that is cut off finds out. The other
// groups may be many, and a read in each interval would wake them all, so a settled replica answers
// for those. If a write has yet to reach it, the backup only comes later: the archive records nothing unconfirmed.
func (a *Archiver) isIdle(ctx context.Context, source *runSource) bool {
	if a.upkeep.suspect.Load() || time.Since(a.idle.backedUp) >= a.withinKeep(idleBackupInterval) {
		return false
	}
	settled := map[node.GroupID]bool{}
	for _, g := range a.idle.cluster.Groups {
		if g.Err != nil {
			continue
		}
		if h := a.holds[g.ID]; h != nil && g.Placement != nil {
			settled[g.ID] = h.isSettled() && slices.Contains(source.assigned, g.ID)
		}
		if !a.isQuiet(g.ID) {
			return false
		}
	}
	c, err := source.describeAssigned(ctx, settled)
	if err != nil || len(c.Groups) != len(a.idle.cluster.Groups) {
		return false
	}
	for i, g := range c.Groups {
		if before := a.idle.cluster.Groups[i]; settled[g.ID] && g.ID == before.ID {
			c.Groups[i] = before
			c.Groups[i].Placement = g.Placement
			continue
		}
		c.Groups[i].Ages = a.idle.cluster.Groups[i].Ages // They grow all the time.
		// Describe has waited for the replica to apply all acknowledged writes, so this check misses none.
		if h := a.holds[g.ID]; h != nil && h.onlyRenewed() {
			c.Groups[i].Commit = a.idle.cluster.Groups[i].Commit
		}
	}
	return reflect.DeepEqual(c, a.idle.cluster)
}
