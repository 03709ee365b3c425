package archiver

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file adds the last entries of dropped groups to the archive. Each node does so for its own replicas, whichever
// node was the writer, because no single replica need have all acknowledged writes (docs/internals/adr/0011).

// dropState is what the archive had of each group at the last call of follow, and what this node has tried to add.
type dropState struct {
	// undated are the groups that a restore would include, and complete the dropped ones that need no more entries.
	undated, complete map[node.GroupID]bool
	// tried are the replicas of the last call of backUpDropped.
	tried []node.GroupID
}

func (s *dropState) note(series *archive.Series) {
	s.undated = map[node.GroupID]bool{}
	s.complete = map[node.GroupID]bool{}
	for _, g := range series.Groups {
		s.undated[g.ID] = g.Dropped.IsZero()
		s.complete[g.ID] = !g.Dropped.IsZero() && g.Writer == ""
	}
}

// lacksDrop reports whether the archive may lack a drop, or a dropped group's last writes.
func (a *Archiver) lacksDrop() bool {
	n := a.presence.node
	return slices.ContainsFunc(n.DroppedGroups(), func(id node.GroupID) bool { return a.drops.undated[id] }) ||
		slices.ContainsFunc(n.DroppedReplicas(), func(id node.GroupID) bool { return !a.drops.complete[id] })
}

// hasNewDrop reports whether a replica has been closed since the last call of backUpDropped.
func (a *Archiver) hasNewDrop() bool {
	isNew := func(id node.GroupID) bool { return !slices.Contains(a.drops.tried, id) }
	return slices.ContainsFunc(a.presence.node.DroppedReplicas(), isNew)
}

// backUpDropped takes a backup of nothing but this node's replicas of dropped groups, if there are any.
func (a *Archiver) backUpDropped(ctx context.Context) {
	n := a.presence.node
	a.drops.tried = n.DroppedReplicas()
	if len(a.drops.tried) == 0 {
		return
	}
	// The group's other nodes are about to do the same.
	if clock.Sleep(ctx, rand.N(lastBackupPause)) != nil {
		return
	}
	a.drops.tried = n.DroppedReplicas()
	defer n.NoteAttempt(a.drops.tried)
	if a.standing.load() == inherits {
		_ = a.updateStanding(ctx, false) // A standby may not have seen the cluster's first backup yet.
	}
	// Who owns the archive is for the other backups to settle.
	if standing := a.standing.load(); standing != owns && standing != noClaim {
		return
	}
	if a.presence.replaced.Load() || a.wasOverlooked(ctx) {
		return // A backup would make the successor of this cluster give way.
	}
	source := a.host.source()
	defer source.Close()
	source.AsOf = time.Unix(0, 0)
	source.Skip = func(node.GroupID) bool { return true }
	result, err := a.archive.Backup(ctx, dropSource{source, a}, archive.BackupOptions{SkipCheck: true})
	a.state.Bytes.Add(uint64(result.Bytes))
	a.reportDamage(result)
	if err = withoutPostponed(err); err != nil && ctx.Err() == nil {
		a.log.Debug("the last entries of a dropped group are not archived yet", "err", err)
	}
	// Close must know that the drop is recorded, even if the archive fails before the next step.
	if err == nil {
		_ = a.follow(ctx) // The next step reports a failure.
	}
}

// giveUpForSpace is called while a request to the archive hangs. If the node waits for the archive to free space, that
// counts as a failed attempt, and the result is true.
func giveUpForSpace(n *node.Node) bool {
	needed := witness.Of(n).NeededReplicas()
	witness.Of(n).NoteAttempt(needed)
	return len(needed) > 0
}

// dropSource is a source that also provides the node's dropped groups; see archive's droppingSource.
type dropSource struct {
	*export.Source
	archiver *Archiver
}

func (s dropSource) DroppedGroups() []node.GroupID { return witness.Of(s.Node).DroppedGroups() }

func (s dropSource) ReleaseDropped(id node.GroupID) { witness.Of(s.Node).ReleaseDropped(id) }

func (s dropSource) ReadDropped(ctx context.Context, read func(archive.Source, *ledger.Ledger)) (failed error) {
	n := witness.Of(s.Node)
	for _, id := range n.DroppedReplicas() {
		if err := ctx.Err(); err != nil {
			return err
		}
		source := &closedSource{Dropped: export.Dropped{Node: s.Node.ID()}}
		err := n.ReadDropped(id, func(r witness.DroppedReplica) {
			source.DroppedReplica = r
			read(source, r.Log)
		})
		err = errors.Join(err, source.err)
		_, damaged := errors.AsType[*ledger.CorruptionError](err)
		switch {
		case errors.Is(err, fs.ErrNotExist): // The group has never had files here, or they are being deleted.
			n.ReleaseDropped(id)
		case damaged, errors.Is(err, node.ErrStateLost): // Nothing repairs a closed replica.
			s.archiver.log.Warn("this node can't add a dropped group's last entries to the archive", "id", id, "err", err)
			n.ReleaseDropped(id)
		default:
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// closedSource remembers the errors of reading a closed replica, as opposed to those of the storage.
type closedSource struct {
	export.Dropped
	err error
}

func (s *closedSource) Snapshot(ctx context.Context, group string) (*archive.Snapshot, error) {
	snapshot, err := s.Dropped.Snapshot(ctx, group)
	s.err = errors.Join(s.err, err)
	return snapshot, err
}

func (s *closedSource) Records(ctx context.Context, group string, after node.EntryID, maxBytes int) ([]byte, error) {
	records, err := s.Dropped.Records(ctx, group, after, maxBytes)
	s.err = errors.Join(s.err, err)
	return records, err
}
