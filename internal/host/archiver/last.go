package archiver

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file takes the last backup of a host that closes. The other nodes may be closing too, so it needs no
// quorum: each node adds the entries that it knows to be committed, unless the archive has them.

const (
	// lastBackupTimeout is how long a stuck archive delays Close, and lastBackupLimit how long a slow backup does.
	lastBackupTimeout = 10 * time.Second
	lastBackupLimit   = time.Minute
	// lastBackupPause keeps nodes that close together from writing at once.
	lastBackupPause = 300 * time.Millisecond
)

// Finish asks the job for its last backup, and waits until that is done, ctx ends or its time is up.
// All writes that were acknowledged before asOf must have reached this node's replicas. Call Finish once, after
// Host.Closing has ended. A failure is only logged.
func (a *Archiver) Finish(ctx context.Context, asOf time.Time) {
	if ctx.Err() != nil {
		return
	}
	a.drained <- asOf
	began := time.Now()
	for pause := lastBackupTimeout; ; pause = time.Second {
		select {
		case <-a.done:
			return
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		// The disks may go with the process, so a backup that can still finish is worth the wait.
		if a.storage.isStuck() || time.Since(began) >= lastBackupLimit {
			a.reportLastBackup(context.DeadlineExceeded)
			return
		}
	}
}

func (a *Archiver) reportLastBackup(err error) {
	a.log.Error("the last backup has failed, so the archive may lack the latest writes", "err", err)
}

// checkOut takes the last backup when Finish asks for it, and then records that the node has closed cleanly.
func (a *Archiver) checkOut(ctx context.Context) {
	defer a.tasks.Wait()
	p := &a.presence
	stopRenewing := p.renewWhileClosing(ctx)
	var err error
	select {
	case asOf := <-a.drained:
		err = a.lastBackup(ctx, asOf)
	case <-ctx.Done():
		err = ctx.Err()
	}
	stopRenewing()
	if err != nil && ctx.Err() == nil && !errors.Is(err, errReplaced) {
		a.reportLastBackup(err)
	}
	if err != nil {
		return
	}
	for _, h := range a.holds {
		if p.mayHaveAcknowledged(h.group) > max(h.group.Committed(), h.archived) {
			return // The backup may lack writes from before a crash.
		}
	}
	if err := p.recordClose(ctx); err != nil && ctx.Err() == nil {
		a.log.Warn("the archive does not show that this node has closed, so a restore waits as after a crash", "err", err)
	}
}

var errReplaced = errors.New("a backup would make the successor of this cluster give way")

// lastBackup returns nil once the archive has all that this node knows to be committed.
func (a *Archiver) lastBackup(ctx context.Context, asOf time.Time) error {
	if a.presence.replaced.Load() {
		return errReplaced
	}
	a.moveHolds()
	_ = a.updateStanding(ctx, true) // The backup reports an archive that it can't use.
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
	for wait := standby; ctx.Err() == nil; wait = true {
		if wait {
			if clock.Sleep(ctx, lastBackupPause+rand.N(lastBackupPause)) != nil {
				break
			}
			if a.follow(ctx) == nil && a.hasArchived(committed) {
				return nil
			}
		}
		if err := a.backUpCommitted(ctx, asOf); !errors.Is(err, archive.ErrConflict) {
			return err
		}
	}
	return ctx.Err()
}

// wasOverlooked reports whether the cluster was restored while it was idle, and has had no write since. Its
// successor then has all the data.
func (a *Archiver) wasOverlooked(ctx context.Context) bool {
	for _, h := range a.holds {
		if lastChange(h.group) > h.archived {
			return false
		}
	}
	e, err := readEvidence(ctx, a.opts)
	own := keyOf(a.host.Node)
	return err == nil && (e.isReplaced(own, a.host.Node.Lineage()) || e.isClaimed(own))
}

// lastChange returns the last committed entry that may have changed a group's data.
func lastChange(g *node.Group) node.Index {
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
func (a *Archiver) committed(g *node.Group) node.Index {
	index := g.Committed()
	if term, err := g.Ledger().TermAt(index); err == nil && term <= a.host.Node.Timeline() {
		return 0
	}
	return index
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
	source.Skip = func(id node.GroupID) bool { return a.holds[id] == nil || a.committed(a.holds[id].group) == 0 }
	files := a.upkeep.files.Load()
	small := files > 0 && files < smallArchive // The check of a large archive could use up the time.
	result, err := a.destination().Backup(ctx, source, archive.BackupOptions{SkipCheck: !small})
	a.reportDamage(result)
	return withoutPostponed(err)
}
