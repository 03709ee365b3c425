package archiver

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file takes the last backup of a host that closes. The other nodes may be closing too, so it needs no
// quorum: each node adds the entries that it knows to be committed, unless the archive has them.

const (
	lastBackupTimeout = 10 * time.Second
	// lastBackupPause keeps nodes that close together from writing at once.
	lastBackupPause = 300 * time.Millisecond
)

// Finish asks the job for its last backup, and waits until that is done, ctx ends or lastBackupTimeout has passed.
// All writes that were acknowledged before asOf must have reached this node's replicas. Call Finish once, after
// Host.Closing has ended. A failure is only logged.
func (a *Archiver) Finish(ctx context.Context, asOf time.Time) {
	if ctx.Err() != nil {
		return
	}
	a.drained <- asOf
	select {
	case <-a.done:
	case <-ctx.Done():
	case <-time.After(lastBackupTimeout):
		a.reportLastBackup(context.DeadlineExceeded)
	}
}

func (a *Archiver) reportLastBackup(err error) {
	a.log.Error("the last backup has failed, so the archive may lack the latest writes", "err", err)
}

func (a *Archiver) lastBackup(ctx context.Context, asOf time.Time) {
	defer a.tasks.Wait()
	a.moveHolds()
	_ = a.updateStanding(ctx, true) // The backup reports an archive that it can't use.
	committed := map[node.GroupID]node.Index{}
	for id, h := range a.holds {
		committed[id] = h.group.Committed()
	}
	// A writer always records how long its groups have stayed unchanged. The others let it go first.
	standby := !a.state.Active.Load()
	if standby && a.hasArchived(committed) {
		return
	}
	for wait := standby; ctx.Err() == nil; wait = true {
		if wait {
			if clock.Sleep(ctx, lastBackupPause+rand.N(lastBackupPause)) != nil {
				return
			}
			if a.follow(ctx) == nil && a.hasArchived(committed) {
				return
			}
		}
		err := a.backUpCommitted(ctx, asOf)
		if errors.Is(err, archive.ErrConflict) {
			continue
		}
		if err != nil && ctx.Err() == nil {
			a.reportLastBackup(err)
		}
		return
	}
}

// hasArchived reports whether the archive is known to have each group up to an index.
func (a *Archiver) hasArchived(indexes map[node.GroupID]node.Index) bool {
	for id, index := range indexes {
		if index > 0 && (a.progress[id].until.IsZero() || a.holds[id].archived < index) {
			return false
		}
	}
	return true
}

func (a *Archiver) backUpCommitted(ctx context.Context, asOf time.Time) error {
	source := a.host.source()
	defer source.Close()
	source.AsOf = asOf
	source.Skip = func(id node.GroupID) bool { return a.holds[id] == nil || a.holds[id].group.Committed() == 0 }
	files := a.upkeep.files.Load()
	small := files > 0 && files < smallArchive // The check of a large archive could use up the time.
	result, err := a.destination().Backup(ctx, source, archive.BackupOptions{SkipCheck: !small})
	a.reportDamage(result)
	return withoutPostponed(err)
}
