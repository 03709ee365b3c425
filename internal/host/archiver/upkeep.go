package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// pruneInterval is the time between two runs of Prune, and failingPruneInterval the same while backups fail.
	pruneInterval        = time.Hour
	failingPruneInterval = 5 * time.Minute
	// An archive is checked after checkAfterIntervals backup intervals or after checkInterval, whichever is
	// shorter. Each smallArchive files add that time again, up to maxCheckInterval.
	checkAfterIntervals = 12
	checkInterval       = time.Minute
	smallArchive        = 500
	maxCheckInterval    = 6 * time.Hour
	// quickCheck is how long a last backup may wait for a check.
	quickCheck = 5 * time.Second
	// upkeepAttempts is how often a closing node tries the overdue upkeep.
	upkeepAttempts = 3
)

// upkeep prunes the archive and looks for lost files. Both run in the background, because they would delay the
// backups for too long. The background task uses only the atomic fields.
type upkeep struct {
	prunedAt, checkedAt time.Time
	// keep is the retention period with which pruning last began.
	keep    time.Duration
	running atomic.Bool
	// files is the size of the archive at the last check.
	files atomic.Int64
	// suspect is set from a failed check until a backup has dealt with its findings.
	suspect atomic.Bool
	// failed is why the last check could not be completed, or nil.
	failed atomic.Pointer[error]
}

func (u *upkeep) failure() error { return *cmp.Or(u.failed.Load(), new(error)) }

// withinKeep shortens an interval so that it adds little to the age of the archive's files.
func (a *Archiver) withinKeep(interval time.Duration) time.Duration {
	if keep := a.host.Keep(); keep > 0 {
		return min(interval, keep/8)
	}
	return interval
}

// startUpkeep starts what is due after a backup, which may have failed.
func (a *Archiver) startUpkeep(ctx context.Context, assigned []node.GroupID, failure error) {
	u := &a.upkeep
	id := a.host.Node.Cluster().ID
	if failure != nil && u.failure() != nil { // The backup's error is reported instead, and may have the same cause.
		u.failed.Store(nil)
		u.checkedAt = time.Time{}
	}
	switch {
	case u.running.Load():
		return
	case errors.Is(failure, archive.ErrOtherCluster):
		return // Pruning would remove another cluster's backups.
	case id == "" && a.idle.backedUp.IsZero():
		return // Without an ID, only a backup proves that this cluster owns the archive.
	}
	pause := pruneInterval
	if failure != nil { // The storage may be full.
		pause = failingPruneInterval
	}
	keep := a.host.Keep()
	prune := keep > 0 && a.prunes(assigned) && (keep != u.keep || time.Since(u.prunedAt) >= a.withinKeep(pause))
	if prune {
		u.prunedAt = time.Now()
		u.keep = keep
	}
	pause = min(checkAfterIntervals*a.opts.Interval, checkInterval) * time.Duration(1+u.files.Load()/smallArchive)
	// A storage that loses files should show while the operator still watches the start.
	if a.rests() && time.Since(a.createdAt) >= 2*checkInterval {
		pause = max(pause, restingInterval)
	}
	check := u.failure() != nil || time.Since(u.checkedAt) >= min(pause, maxCheckInterval)
	if check {
		u.checkedAt = time.Now()
	}
	u.running.Store(true)
	a.tasks.Go(func() {
		defer u.running.Store(false)
		if prune {
			a.prune(ctx, id, keep)
		}
		if check {
			a.check(ctx)
		}
	})
}

func (a *Archiver) prune(ctx context.Context, clusterID string, keep time.Duration) {
	_, err := a.archive.PruneAs(ctx, clusterID, keep)
	if ctx.Err() == nil && !errors.Is(err, archive.ErrEmpty) {
		a.report(&a.state.PruneProblem, "pruning the archive", err)
	}
}

// check leaves it to the next backup to report and repair what it finds.
func (a *Archiver) check(ctx context.Context) {
	files, err := a.archive.Check(ctx)
	if ctx.Err() != nil {
		return
	}
	a.upkeep.files.Store(int64(files))
	if err != nil {
		a.upkeep.suspect.Store(true)
	}
	_, damage := errors.AsType[*archive.DamageError](err)
	if err == nil || damage || errors.Is(err, archive.ErrEmpty) {
		a.upkeep.failed.Store(nil)
	} else {
		a.upkeep.failed.Store(new(fmt.Errorf("looking for lost files: %w", err)))
	}
}

// checkIfQuick lets a last backup replace the lost files of a small archive.
func (a *Archiver) checkIfQuick(ctx context.Context) {
	if files := a.upkeep.files.Load(); files > 0 && files < smallArchive {
		ctx, cancel := context.WithTimeout(ctx, quickCheck)
		defer cancel()
		a.check(ctx)
	}
}

func (a *Archiver) reportDamage(result archive.Result) {
	if result.Repaired != "" {
		a.log.Warn("a damaged manifest of the archive was replaced", "err", result.Repaired)
		a.state.NoteDamage(strings.ReplaceAll(result.Repaired, "\n", "; "))
	}
	if len(result.Damage) > 0 {
		a.log.Warn("the archive has lost files", "groups", len(result.Damage), "err", result.Damage[0])
		a.state.NoteDamage(result.Damage[0])
	}
}

// lastToHold returns the part of d.writes whose upkeep a closing node can't leave to a running replica.
func (a *Archiver) lastToHold(ctx context.Context, d *departure) map[node.GroupID]node.Index {
	groups := map[node.GroupID]node.Index{}
	for id, peers := range a.presence.node.Keepers(ctx, d.writes) {
		// A restore waits only for the voters, so a spare's upkeep could overlap it.
		g := a.holds[id].group
		if !peers.Voter && g.Members().Configuration.IsVoter(a.host.Node.ID()) {
			groups[id] = d.writes[id]
		}
	}
	return groups
}

// finishUpkeep does the overdue upkeep of a node that closes, because the next run may be just as short. It has no
// time limit: a renewal that never fits would let the storage expire needed files. It fails if the archive hangs.
func (a *Archiver) finishUpkeep(ctx context.Context, d *departure, groups map[node.GroupID]node.Index) error {
	if len(groups) == 0 || keyOf(a.host.Node).id == "" || a.host.Node.Rehearsal() {
		return nil
	}
	working, stop := context.WithCancel(ctx)
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	worker.Go(func() {
		defer stop()
		a.awaitTurn(working, groups)
		for range upkeepAttempts {
			err := a.renewAndPrune(working, d.asOf, groups)
			if err == nil || working.Err() != nil {
				return
			}
			a.log.Warn("the archive's upkeep has failed", "err", err)
			if errors.Is(err, context.DeadlineExceeded) {
				return // Each attempt would wait for storageTimeout again.
			}
		}
	})
	// The record keeps empty replicas from restoring while the archive changes. Their question ends the upkeep.
	p := &a.presence
	var first *question
	for clock.Sleep(working, lookInterval) == nil {
		if err := p.write(ctx, p.node.View(), false); errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		switch q, err := getJSON[question](working, a.storage, questionFile); {
		case err != nil:
		case first == nil:
			first = &q
		case !q.Time.Equal(first.Time):
			return nil
		}
	}
	return nil
}

// awaitTurn lets voters that close together go in the order of their IDs, so that only one copies a group.
func (a *Archiver) awaitTurn(ctx context.Context, groups map[node.GroupID]node.Index) {
	for {
		var leaving []node.NodeID
		for _, peers := range a.presence.node.Keepers(ctx, groups) {
			leaving = append(leaving, peers.Leaving...)
		}
		if len(leaving) == 0 || slices.Min(leaving) > a.host.Node.ID() || clock.Sleep(ctx, lastBackupPause) != nil {
			return
		}
	}
}

// renewAndPrune takes only the copies that were due by age when the node started, so a long run closes promptly.
func (a *Archiver) renewAndPrune(ctx context.Context, asOf time.Time, groups map[node.GroupID]node.Index) error {
	if a.wasOverlooked(ctx) {
		return nil
	}
	source := a.host.source()
	defer source.Close()
	source.AsOf = asOf
	source.Skip = func(id node.GroupID) bool {
		_, included := groups[id]
		return !included || a.committed(a.holds[id].group) == 0
	}
	keep := a.host.Keep()
	uptime := time.Since(a.createdAt)
	short := uptime < pruneInterval
	opts := archive.BackupOptions{SnapshotEvery: a.opts.SnapshotEvery + uptime, SkipCheck: !short}
	if keep > 0 {
		opts.RenewAfter = keep/2 + uptime
	}
	if short {
		a.check(ctx)
	}
	result, err := a.archive.Backup(ctx, source, opts)
	a.reportDamage(result)
	if short {
		err = errors.Join(err, a.upkeep.failure())
	}
	if keep > 0 && short { // It follows a failed backup too, because the storage may be full.
		_, pruneErr := a.archive.PruneAs(ctx, keyOf(a.host.Node).id, keep)
		err = errors.Join(err, pruneErr)
	}
	return withoutPostponed(err)
}
