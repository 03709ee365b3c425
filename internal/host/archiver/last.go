package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file takes the last backup of a host that closes. The other nodes may be closing too, so it needs no
// quorum: each node adds the entries that it knows to be committed, unless the archive has them.

const (
	// lastBackupLimit is how long the last backup may take. rolloutLimit replaces it if the cluster continues with
	// all unarchived writes, and idleLimit if there are none.
	lastBackupLimit = time.Minute
	rolloutLimit    = 3 * time.Second
	idleLimit       = 10 * time.Second
	// lastBackupPause keeps nodes that close together from writing at once.
	lastBackupPause = 300 * time.Millisecond
	// shortWait is how long a closing node waits for other nodes before it resumes its regular backups.
	shortWait = time.Second
)

var (
	errReplaced = errors.New("a backup would make the successor of this cluster give way")
	errInDoubt  = errors.New("no quorum has confirmed the end of the log since this node started")
	errSkipped  = errors.New("a group is not open, or has had no leader since the restore")
	errDropLeft = errors.New("the log of a dropped group could not be read yet")
)

// departure is a request for a last backup, usually a call of Finish.
type departure struct {
	ctx  context.Context
	asOf time.Time
	// writes has the last entry of each group that may be an acknowledged write.
	writes     map[node.GroupID]node.Index
	unarchived atomic.Pointer[unarchived]
	// failed is set once an attempt at the last backup has failed.
	failed atomic.Bool
	err    error
}

// unarchived is what the archive is not known to have of a departure's writes.
type unarchived struct {
	// names describes those groups for an error.
	names map[node.GroupID]string
	// dropped are those of them that were dropped or replaced, and have a replica on this node.
	dropped []node.GroupID
}

// ContinueWhileLeaving resumes the regular backups until ctx ends, beginning with one after shortWait. A node may wait
// minutes for its groups to be copied. It takes writes meanwhile, and a deployer may kill it before its last backup.
// The call does not block. Make it at most once, after Host.Closing has ended, and end ctx before Finish.
func (a *Archiver) ContinueWhileLeaving(ctx context.Context) { a.waiting <- ctx }

// awaitDeparture serves ContinueWhileLeaving and ResumeStores until Finish is called. It returns nil if ctx ends first.
func (a *Archiver) awaitDeparture(ctx context.Context) *departure {
	for {
		select {
		case waiting := <-a.waiting:
			if clock.Sleep(waiting, shortWait) == nil {
				a.run(waiting)
			}
		case r := <-a.resuming:
			a.serveResumption(ctx, r)
		case d := <-a.drained:
			return d
		case <-ctx.Done():
			return nil
		}
	}
}

// Finish takes the last backup, until ctx ends or its time is up. It fails if acknowledged writes are left with
// neither the archive nor a running replica. All writes that were acknowledged before asOf must have reached this
// node's replicas. Call Finish once, after Host.Closing has ended and after the node's Leave and Drain.
func (a *Archiver) Finish(ctx context.Context, asOf time.Time) error {
	d := &departure{ctx: ctx, asOf: asOf}
	a.drained <- d
	<-a.done
	return d.err
}

// checkOut serves Finish, does the overdue upkeep, and then records that the node has closed cleanly.
func (a *Archiver) checkOut(job context.Context) {
	defer a.tasks.Wait()
	p := &a.presence
	<-p.done
	defer a.markArchived()
	recorded := p.askPeers(job, p.node.View()) // Peers that close together with this node may soon be gone.
	doubtful := map[node.GroupID]node.Index{}
	for id, h := range a.holds {
		doubtful[id] = p.mayHaveAcknowledged(h.group)
	}
	ctx, cancel := context.WithCancel(job)
	stopRenewing := p.renewWhileClosing(ctx)
	defer stopRenewing()
	defer cancel()
	d := a.awaitDeparture(ctx)
	if d == nil {
		return
	}
	defer context.AfterFunc(d.ctx, cancel)()
	a.readDropEnds(ctx)
	a.moveHolds()
	d.writes = map[node.GroupID]node.Index{}
	for id, h := range a.holds {
		d.writes[id] = lastChange(h.group)
		if doubtful[id] > h.group.Committed() {
			d.writes[id] = doubtful[id]
		}
	}
	if err := a.retryLastBackup(ctx, d); err != nil {
		d.err = cmp.Or(a.reportLastBackup(job, d, err), a.reportUnshared(job, d))
		return
	}
	p.findRecords(ctx, recorded, rolloutLimit)
	d.err = a.reportUnshared(job, d)
	if d.err != nil {
		return
	}
	var groups map[node.GroupID]node.Index
	if !p.leaving { // The service is down while a node starts over, and its next cluster does the upkeep.
		groups = a.lastToHold(ctx, d)
	}
	if len(groups) == 0 { // The archive may hang although it has all writes.
		defer time.AfterFunc(rolloutLimit, cancel).Stop()
	}
	stopRenewing()
	err := a.finishUpkeep(ctx, d, groups)
	if err == nil {
		err = p.recordClose(ctx)
	}
	if err != nil {
		a.log.Warn("the archive does not show that this node has closed, so a restore waits as after a crash", "err", err)
	}
}

// retryLastBackup returns nil once the archive has d.writes.
func (a *Archiver) retryLastBackup(ctx context.Context, d *departure) (failure error) {
	ctx, cancel := context.WithTimeout(ctx, max(lastBackupLimit-a.failedFor, rolloutLimit))
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	a.noteUnarchived(d)
	watcher.Go(func() {
		for began := time.Now(); clock.Sleep(ctx, lookInterval) == nil; {
			if limit := a.limitOf(ctx, d); limit < lastBackupLimit && time.Since(began) >= limit {
				cancel()
			}
		}
	})
	for {
		_ = a.follow(ctx) // The backup reports an archive that it can't read.
		a.noteUnarchived(d)
		err := a.lastBackup(ctx, d)
		a.noteUnarchived(d) // The attempt may have found damage, or a successor that has all writes.
		if err == nil && len(d.unarchived.Load().dropped) > 0 {
			err = errDropLeft
		}
		if err == nil && a.lacksRestore() && len(d.unarchived.Load().names) > 0 {
			err = errSkipped
		}
		switch {
		case err == nil:
			for id, h := range a.holds {
				if d.writes[id] > max(h.group.Committed(), h.archived) {
					return errInDoubt
				}
			}
			return nil
		case a.isRefusal(err):
			return err
		case ctx.Err() != nil:
			return errors.Join(failure, ctx.Err())
		case !errors.Is(err, archive.ErrConflict): // A conflict shows that the archive works.
			d.failed.Store(true)
		}
		failure = err
		if clock.Sleep(ctx, lastBackupPause/2+rand.N(lastBackupPause)) != nil {
			return failure
		}
	}
}

// isRefusal reports whether another attempt at a backup would fail in the same way.
func (a *Archiver) isRefusal(err error) bool {
	if errors.Is(err, archive.ErrOtherCluster) {
		return a.standing.load() != waitsForOwner
	}
	if errors.Is(err, errVanished) || errors.Is(err, errManifestLost) {
		return true // Unlike in an outage, the storage has answered.
	}
	return isDenied(err) || errors.Is(err, errReplaced) || errors.Is(err, archive.ErrEncrypted)
}

func (a *Archiver) noteUnarchived(d *departure) {
	names := map[node.GroupID]string{}
	for id, h := range a.holds {
		archived := h.archived
		if !a.progress[id].isRestorable() {
			archived = h.handedOn
		}
		// No backup can add what a replaced node had when it started. The earlier crash or stop has left that
		// behind, and the node reports it by staying unready.
		if a.presence.replaced.Load() {
			archived = max(archived, a.presence.inherited[id])
		}
		lacks := a.vanished.Load() || a.presence.hasData(h.group, archived, d.writes[id]) ||
			(a.lacksRestore() && !a.progress[id].isRestorable())
		// A trial's writes are not meant to last, and a group that has removed this node has continued without it.
		if !a.host.Node.Rehearsal() && !h.group.Removed() && lacks {
			names[id] = fmt.Sprintf("group %q", h.group.Name())
		}
	}
	lacking := a.restoredWithoutReplica()
	var dropped []node.GroupID
	if a.lacksDrop() && !a.host.Node.Rehearsal() && !a.presence.replaced.Load() {
		lacking = "a dropped group"
		dropped = a.unarchivedDrops()
	}
	// Any node can record a drop, or miss a group of a restore. So one that continues with the first group answers for
	// that. It does not answer for a dropped group's writes, because it may have joined since.
	if len(d.writes) > 0 && lacking != "" {
		first := slices.Min(slices.Collect(maps.Keys(d.writes)))
		names[first] = cmp.Or(names[first], lacking)
	}
	for _, id := range dropped {
		names[id] = fmt.Sprintf("a dropped group or a replaced one, with the ID %d", id)
	}
	d.unarchived.Store(&unarchived{names, dropped})
}

// keepersOf asks which running replicas have a departure's writes, including those of dropped groups. Any goroutine.
func (a *Archiver) keepersOf(ctx context.Context, d *departure, u *unarchived) map[node.GroupID]witness.Keepers {
	keepers := a.presence.node.Keepers(ctx, d.writes)
	maps.Copy(keepers, a.presence.node.DroppedKeepers(ctx, u.dropped))
	return keepers
}

// limitOf returns how long the last backup is worth trying. Any goroutine.
func (a *Archiver) limitOf(ctx context.Context, d *departure) time.Duration {
	limit := idleLimit
	keepers := a.keepersOf(ctx, d, d.unarchived.Load())
	for id, peers := range keepers {
		switch _, unarchived := d.unarchived.Load().names[id]; {
		case peers.Continue:
			limit = rolloutLimit
		case unarchived && !peers.Any:
			return lastBackupLimit
		case unarchived && !d.failed.Load():
			return lastBackupLimit // Replicas without a quorum can start over only if this node closes cleanly.
		}
	}
	if d.failed.Load() {
		return lookInterval
	}
	return limit
}

// reportLastBackup logs a failure, and returns it unless the writes are safe.
func (a *Archiver) reportLastBackup(ctx context.Context, d *departure, err error) error {
	if a.lacksRestore() {
		err = fmt.Errorf("the cluster's restore or recovery has no known backup: %w", a.explainRefusal(err))
	}
	u := d.unarchived.Load()
	keepers := a.keepersOf(ctx, d, u)
	for id, name := range u.names {
		if !keepers[id].Any {
			a.log.Error("the last backup has failed, so the archive may lack the latest writes", "err", err)
			return fmt.Errorf("kv: the last backup has failed, and neither the archive nor a running replica is known "+
				"to have the latest writes of %s; keep this node's directory, and start it again: %w", name, err)
		}
	}
	a.log.Warn("the node closes without a last backup; no write depends on it", "err", err)
	return nil
}

// lastBackup returns nil once the archive has all that this node knows to be committed.
func (a *Archiver) lastBackup(ctx context.Context, d *departure) error {
	a.moveHolds()
	standingErr := a.updateStanding(ctx, true)
	a.noteUnarchived(d) // A node that has just joined may only now see that the restore was by hand.
	if a.presence.replaced.Load() {
		return errReplaced
	}
	committed := map[node.GroupID]node.Index{}
	for id, h := range a.holds {
		committed[id] = a.committed(h.group)
	}
	// A writer always records how long its groups have stayed unchanged. The others let it go first.
	standby := !a.state.Active.Load()
	if standby && a.hasArchived(committed) {
		return nil
	}
	if a.wasOverlooked(ctx) {
		return errReplaced
	}
	if standby {
		if err := clock.Sleep(ctx, lastBackupPause+rand.N(lastBackupPause)); err != nil {
			return err
		}
		if a.follow(ctx) == nil && a.hasArchived(committed) {
			return nil
		}
	}
	err := a.backUpCommitted(ctx, d.asOf, committed)
	if standingErr != nil && errors.Is(err, archive.ErrOtherCluster) {
		return standingErr // The next attempt may find that this cluster inherits the archive.
	}
	return err
}

// wasOverlooked reports whether the cluster was restored while it was cut off, and has had no write since. Its
// successor then has all the data.
func (a *Archiver) wasOverlooked(ctx context.Context) bool {
	if a.hasNewWrites() {
		return false
	}
	e, err := readEvidence(ctx, a.opts)
	own := keyOf(a.host.Node)
	return err == nil && (e.isReplaced(own, a.host.Node.Lineage()) || e.isClaimed(own))
}

// lastChange returns the last committed entry that may have changed a group's data.
func lastChange(g *replica.Group) node.Index {
	index := g.Committed()
	if m, ok := g.Machine().(*kvmachine.Machine); ok && g.Applied() >= index {
		return kvmachine.LastChange(m)
	}
	for ; index > 0; index-- {
		if r, err := g.Ledger().Record(index); err != nil || r.Kind == raft.KindData {
			break
		}
	}
	return index
}

// committed returns a replica's commit index, or 0 until it has committed an entry of this timeline. Before that,
// the index is in the middle of the restored log, and a backup up to there would replace a more complete one.
func (a *Archiver) committed(g *replica.Group) node.Index {
	index := g.Committed()
	if term, err := g.Ledger().TermAt(index); err == nil && term <= a.host.Node.Timeline() {
		return 0
	}
	return index
}

// hasArchived reports whether the archive is known to have each group up to an index, and each drop.
func (a *Archiver) hasArchived(indexes map[node.GroupID]node.Index) bool {
	if a.vanished.Load() || a.lacksDrop() {
		return false
	}
	for id, index := range indexes {
		if index > 0 && (!a.progress[id].isRestorable() || a.holds[id].archived < index) {
			return false
		}
	}
	return true
}

func (a *Archiver) backUpCommitted(ctx context.Context, asOf time.Time, committed map[node.GroupID]node.Index) error {
	source := a.host.source()
	defer source.Close()
	source.AsOf = asOf
	source.Skip = func(id node.GroupID) bool { return a.holds[id] == nil || a.committed(a.holds[id].group) == 0 }
	a.checkIfQuick(ctx)
	result, err := a.archive.Backup(ctx, a.inheriting(source), archive.BackupOptions{SkipCheck: !a.upkeep.suspect.Load()})
	a.reportDamage(result)
	a.removeAnewFile(ctx, result)
	a.presence.archived.CompareAndSwap(false, len(result.Groups) > 0 && !a.leavesRestore(result))
	err = withoutPostponed(err)
	if err == nil || result.Time.IsZero() {
		return err
	}
	// The backup has stored a manifest, and may then have used up its time on a full copy.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookInterval)
	defer cancel()
	if a.follow(ctx) == nil && a.hasArchived(committed) {
		return nil // No write depends on what has failed, such as the full copy for a new key.
	}
	return err
}
