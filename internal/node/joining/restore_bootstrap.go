package joining

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// With Options.Restore, the seed that would form an empty cluster fills its open replicas from a backup instead
// (restore_replica.go). It then checks the seeds again, and makes them the voters of a new timeline
// (docs/internals/adr/0012). All of it runs on the joiner's goroutine.

// loadedBackup is a backup that is in the logs, and has no members yet.
type loadedBackup struct {
	dir    *rebuild.Dir
	start  rebuild.Timeline
	parent *identity.File
	groups []loadedGroup
	taken  time.Time
}

type loadedGroup struct {
	model.ReplicaData
	cut rebuild.Cut
	// replica is nil for a group that was created at run time. It is opened after the restore.
	replica *replica.Replica
}

// restoresAny is emptySeed.Restores of a node without a ClusterID.
const restoresAny = "any"

// restoresFrom returns emptySeed.Restores.
func (js *JoinState) restoresFrom() string {
	n := js.node
	if n.Opts.Restore == nil {
		return ""
	}
	return cmp.Or(n.identity.ExpectedCluster().String(), restoresAny)
}

// expectedCluster returns the founders' ClusterID, or zero if none has one. One founder's ID binds them all,
// because a rollout adds that setting to one node at a time.
func expectedCluster(founders []probed) (identity.ID, error) {
	var expected string
	for _, p := range founders {
		if p.Seed.Restores == restoresAny {
			continue
		}
		if expected != "" && p.Seed.Restores != expected {
			return identity.ID{}, fmt.Errorf("the node at %s has ClusterID %q, and another seed has %q; "+
				"set the same value on all nodes", p.address, p.Seed.Restores, expected)
		}
		expected = p.Seed.Restores
	}
	return identity.Parse(expected)
}

// checkCluster returns an error if a node with this ClusterID would refuse the restored cluster.
func (b *loadedBackup) checkCluster(expected identity.ID) error {
	if !b.parent.Successor(identity.ID{}, false).Matches(expected) {
		return fmt.Errorf("%w: expected a backup of %s, found one of %q", config.ErrOtherCluster, expected, b.parent.ID)
	}
	return nil
}

// loadLatestBackup tries to load the backup. It returns false if a new cluster is to be formed instead.
func (j *joiner) loadLatestBackup(ctx context.Context) (restores bool, err error) {
	n := j.node
	if n.Opts.Clock.Monotonic() < j.restoreAt && j.restoreErr != nil {
		return true, j.restoreErr
	}
	j.restoreBegan = n.Opts.Clock.Monotonic()
	load := func(backup model.RestoreOptions) (err error) {
		j.report(false, "restoring the cluster from its backup")
		loading := j.bootstrap.offer
		loading.Loaded = true
		n.Join.offer.Store(&loading) // The other seeds must not choose another node to load it, too.
		j.loaded, err = j.loadBackup(ctx, &backup)
		return err
	}
	fault.Catch(&err, func() error { return n.Opts.Restore(ctx, load) })
	switch {
	case n.identity.IsLoading():
		return true, j.retryRestore(ctx, err)
	case err == nil && j.bootstrap.expected.IsZero():
		return false, nil
	case err == nil:
		err = fmt.Errorf("there is no backup of the expected cluster %s", j.bootstrap.expected)
	}
	// A brief outage of the archive must not keep the whole cluster down for much longer.
	j.restorePause = min(max(2*j.restorePause, 2), restoreTimeouts)
	j.delayRestore(j.restorePause)
	j.restoreErr = fmt.Errorf("the cluster can't be restored: %w", err)
	n.Opts.Logger.Error("all nodes are empty, and the cluster can't be restored; trying again", "err", err)
	return true, j.restoreErr
}

// restoreTimeouts is the number of ElectionTimeouts between two attempts to read a backup that keep failing.
const restoreTimeouts = 20

// delayRestore sets the time of the next attempt, after one has failed. Each downloads the backup again.
func (j *joiner) delayRestore(timeouts int) {
	o := &j.node.Opts
	now := o.Clock.Monotonic()
	j.restoreAt = now.Add(max(now.Sub(j.restoreBegan), time.Duration(timeouts)*o.ElectionTimeout))
}

// retryRestore has the host open the node again, if a restore has failed after it changed the logs. As after a crash,
// the next node discards those, or continues from the commit point. Calls keep waiting meanwhile.
func (j *joiner) retryRestore(ctx context.Context, cause error) error {
	n := j.node
	if cause == nil || n.witness.archive == nil {
		return j.stopRestore(cause)
	}
	n.Opts.Logger.Error("the restore has failed; trying again", "err", cause)
	j.report(false, fmt.Sprintf(
		"the restore has failed, and is tried again; if the disk is full, free space: %v", cause))
	j.delayRestore(restoreTimeouts)
	left, _, _ := n.Space() // Without a size, only the time ends the wait.
	for n.Opts.Clock.Monotonic() < j.restoreAt {
		if clock.Sleep(ctx, n.Opts.ElectionTimeout) != nil {
			return cause
		}
		if free, _, _ := n.Space(); free > left+freedBytes {
			break
		}
	}
	n.groupLoader.NoteInterrupted()
	return j.abandonRestore(cause)
}

// freedBytes is how much more space makes a failed restore try again at once.
const freedBytes = 16 << 20

// stopRestore stops a node that no host can open again, if cause is not nil.
func (j *joiner) stopRestore(cause error) error {
	if cause != nil {
		j.node.StopReplicas(fmt.Errorf("node: the restore has failed; restart the node: %w", cause))
	}
	return cause
}

// abandonRestore gives up a loaded backup, because its cluster may be alive.
func (j *joiner) abandonRestore(cause error) error {
	a := j.node.witness.archive
	if a == nil {
		return j.stopRestore(cause)
	}
	j.abandoned = true
	a.Abandon(cause)
	return cause
}

// loadBackup writes a backup to the logs. Unless the Gate is loading afterwards, it has changed nothing.
func (j *joiner) loadBackup(ctx context.Context, backup *model.RestoreOptions) (*loadedBackup, error) {
	n := j.node
	backup.Dir = n.Opts.Dir
	if err := controller.ValidateRestore(*backup); err != nil {
		return nil, err
	}
	b := &loadedBackup{
		parent: controller.ParentOf(backup),
		start:  controller.NewTimeline(n.Opts.Clock, backup.TrustClock, backup.Begin),
	}
	b.taken = backup.BackupTime
	if err := b.checkCluster(j.bootstrap.expected); err != nil {
		return nil, err
	}
	err := n.groupLoader.FollowPostponed(&b.start)
	if err != nil {
		return nil, err
	}
	if b.groups, err = j.matchGroups(backup.Replicas); err != nil {
		return nil, err
	}
	if b.dir, err = n.identity.MarkLoading(); err != nil {
		return nil, err
	}
	for i := range b.groups {
		g := &b.groups[i]
		tip, err := g.load(ctx, b.dir)
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", g.Group.Name, err)
		}
		g.cut.After = tip.ID.Index
		if g.cut.First, err = b.start.Follow(datadir.Group(g.Group), tip.ID.Term, tip.Time); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// matchGroups pairs a backup's groups with the open replicas. A group that the backup lacks begins empty.
func (j *joiner) matchGroups(backup []model.ReplicaData) (groups []loadedGroup, err error) {
	n := j.node
	for _, data := range backup {
		if _, err := n.identity.HoldsGroup(data.Group); err != nil {
			return nil, fmt.Errorf("the backup has %v, which conflicts with the settings", data.Group)
		}
		r := n.Replica(data.Group.ID)
		if r == nil && data.Placement == nil {
			return nil, fmt.Errorf("the backup has %v; add it to the settings", data.Group)
		}
		groups = append(groups, loadedGroup{ReplicaData: data, replica: r})
	}
	for _, r := range n.DataReplicas() {
		if !slices.ContainsFunc(groups, func(g loadedGroup) bool { return g.replica == r }) {
			groups = append(groups, loadedGroup{ReplicaData: model.ReplicaData{Group: r.HeldGroup()}, replica: r})
		}
	}
	slices.SortFunc(groups, func(a, b loadedGroup) int { return cmp.Compare(a.Group.ID, b.Group.ID) })
	return groups, nil
}

// beginRestored makes the founders the voters of the loaded groups, and starts those.
func (j *joiner) beginRestored(ctx context.Context, b *loadedBackup, founders raft.Configuration) error {
	n := j.node
	for i, g := range b.groups {
		g.cut.Members = restoredVoters(founders, n.ID(), g.Placement, i)
		if err := g.begin(b.dir, b.start); err != nil {
			return fmt.Errorf("group %q: %w", g.Group.Name, err)
		}
	}
	if err := n.groupLoader.MarkPostponed(b.start); err != nil {
		return err
	}
	var unopened []model.HeldGroup
	for _, g := range b.groups {
		if g.replica == nil {
			unopened = append(unopened, g.Group)
		}
	}
	if err := n.identity.PublishLoaded(b.start.Term, b.parent, unopened); err != nil {
		return err
	}
	// The machines come after the commit point, because a start that discards an interrupted restore can't reach them.
	for _, g := range b.groups {
		if err := g.resume(ctx); err != nil {
			return fmt.Errorf("group %q: %w", g.Group.Name, err)
		}
	}
	n.identity.EndLoading()
	if n.groupLoader.HasPostponed() {
		n.catalog.Demand()
	}
	n.catalog.Announce()
	n.Opts.Logger.Warn("all nodes were empty, so the cluster was restored from its backup",
		"backup_time", b.taken, "lineage", n.Lineage())
	return nil
}

// restoredVoters returns the voters of the i-th group. They include the founder that has the data.
func restoredVoters(founders raft.Configuration, loader raft.NodeID, p *model.Placement, i int) raft.Configuration {
	voters := slices.Clone(founders.Members)
	for p != nil && p.Replicas > 0 && len(voters) > p.Replicas {
		at := i % (len(voters) - 1)
		if voters[at].ID >= loader {
			at++
		}
		voters = slices.Delete(voters, at, at+1)
	}
	return raft.Configuration{Members: voters}
}
