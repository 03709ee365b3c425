package archiver

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// This file keeps an automatically restored cluster unready until its first backup is complete. That backup copies
// the whole store, for which a stop may leave no time. Afterwards, the last backup only has to add the latest entries.

const (
	// firstBackupPatience is how long a node waits while no node announces a backup. An archive that fails must not
	// keep the cluster out of service.
	firstBackupPatience = 20 * time.Second
	// firstBackupLimit is the time after the restore from which no node waits.
	firstBackupLimit = time.Hour
	// firstBackupPoll is the shortest time between two looks.
	firstBackupPoll = 100 * time.Millisecond
	// promptAttempts is how often an awaited backup may fail before the pauses grow.
	promptAttempts = 3
)

// awaitsFirstBackup reports whether the node has to be unready. It does not block. Any goroutine.
func (a *Archiver) awaitsFirstBackup() bool {
	restoredAt := time.UnixMicro(int64(a.host.Node.Timeline()))
	return a.opts.RestoreIfEmpty && !a.firstBackupOver.Load() && time.Since(restoredAt) < firstBackupLimit
}

// watchFirstBackup runs until the node has no first backup to wait for.
func (a *Archiver) watchFirstBackup(ctx context.Context) {
	for !a.knowsLeader() { // Until then the timeline may change, and no backup can begin.
		if clock.Sleep(ctx, firstBackupPoll) != nil {
			return
		}
	}
	began := time.Now()
	giveUpAt := began.Add(firstBackupPatience)
	for a.awaitsFirstBackup() {
		missing, running := a.lookForFirstBackup(ctx)
		if !missing {
			break
		}
		if running || !a.knowsLeader() || a.isCatchingUp() {
			giveUpAt = time.Now().Add(firstBackupPatience)
		}
		if time.Now().After(giveUpAt) {
			a.log.Warn("the archive shows no backup of the restored cluster, and none in progress; serving without one")
			break
		}
		if clock.Sleep(ctx, min(firstBackupPoll+time.Since(began)/8, defaultInterval)) != nil {
			return
		}
	}
	a.firstBackupOver.Store(true)
}

// knowsLeader reports whether the node belongs to a cluster, and one of its groups has a leader.
func (a *Archiver) knowsLeader() bool {
	for _, g := range a.host.Node.Groups() {
		if g.Role().Leader != "" {
			return keyOf(a.host.Node).id != ""
		}
	}
	return false
}

// isCatchingUp reports whether the first group has yet to apply the restored log. No backup can begin before that.
func (a *Archiver) isCatchingUp() bool {
	g := a.firstGroup()
	if g == nil {
		return false
	}
	if err := g.Serving(); err != nil {
		return errors.Is(err, fault.ErrCatchingUp) // A replica that has failed won't get there.
	}
	term, err := g.Ledger().TermAt(g.Applied())
	return err == nil && term <= a.host.Node.Timeline()
}

// lookForFirstBackup reports whether the first backup may be missing, and whether a node has announced one.
func (a *Archiver) lookForFirstBackup(ctx context.Context) (missing, running bool) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	e, err := readEvidence(ctx, a.opts)
	if err == nil && !e.lacksFirstBackup(keyOf(a.host.Node)) {
		return false, false
	}
	busy, _ := a.busyGroups(ctx, "") // The backups report an archive that can't be read.
	return true, len(busy) > 0
}

// lacksFirstBackup reports whether a cluster was restored automatically, and the next restore would not yet find
// all its groups.
func (e *evidence) lacksFirstBackup(k clusterKey) bool {
	if _, automatic := e.claims[k.timeline]; automatic && e.owner == k {
		return len(lastSeries(e.latest).Missing) > 0
	}
	return e.isPending(k.timeline)
}
