package archiver

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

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
	// suspect is set from a failed check until a backup has repeated the check and succeeded.
	suspect atomic.Bool
}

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
	check := time.Since(u.checkedAt) >= min(pause, maxCheckInterval)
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
