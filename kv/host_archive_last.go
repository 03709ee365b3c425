package kv

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file takes the last backup of a host that closes. The other nodes may be closing too, so it needs no
// quorum: each node adds the entries that it knows to be committed, unless the archive has them.

const (
	confirmTimeout    = 500 * time.Millisecond
	lastBackupTimeout = 10 * time.Second
	// lastBackupPause keeps nodes that close together from writing at once.
	lastBackupPause = 300 * time.Millisecond
)

// confirmReplicas returns a time before which all acknowledged writes have reached this node's replicas.
// That is the Unix epoch if a group has no quorum, or if the host does not archive.
func (h *Host) confirmReplicas() time.Time {
	if h.archiver == nil {
		return time.Unix(0, 0)
	}
	began := time.Now()
	// A follower's read takes two round trips.
	ctx, cancel := context.WithTimeout(h.graceful.ctx, confirmTimeout+2*longestRoundTrip(h.Node()))
	defer cancel()
	var failed atomic.Bool
	var reads sync.WaitGroup
	for _, g := range h.Node().Groups() {
		reads.Go(func() {
			if _, err := g.Read(ctx); err != nil {
				failed.Store(true)
			}
		})
	}
	reads.Wait()
	if failed.Load() {
		return time.Unix(0, 0)
	}
	return began
}

// awaitLastBackup asks the archiver for its last backup, and waits for a limited time.
func (h *Host) awaitLastBackup(asOf time.Time) {
	if h.archiver == nil || h.graceful.ctx.Err() != nil {
		return
	}
	h.archiver.drained <- asOf
	select {
	case <-h.archiver.done:
	case <-h.graceful.ctx.Done():
	case <-time.After(lastBackupTimeout):
		h.archiver.reportLastBackup(context.DeadlineExceeded)
	}
}

func (a *archiver) reportLastBackup(err error) {
	a.log.Error("the last backup has failed, so the archive may lack the latest writes", "err", err)
}

func (a *archiver) lastBackup(ctx context.Context, asOf time.Time) {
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
func (a *archiver) hasArchived(indexes map[node.GroupID]node.Index) bool {
	for id, index := range indexes {
		if index > 0 && (a.progress[id].until.IsZero() || a.holds[id].archived < index) {
			return false
		}
	}
	return true
}

func (a *archiver) backUpCommitted(ctx context.Context, asOf time.Time) error {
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
