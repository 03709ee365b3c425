package kv

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/image"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// RecoverOptions are the settings of Recover. Zero values mean the defaults.
type RecoverOptions struct {
	// Dir is the directory of the surviving node that becomes a one-node cluster. Required.
	Dir string
	// Others are the directories of up to 63 other surviving nodes, or copies of those directories.
	// Recover only reads them.
	Others []string
	// DryRun makes Recover change nothing, and return a report of what it would do.
	DryRun bool
	// AcceptDamage lets Recover discard damaged log entries of which no surviving node has a
	// readable copy. Without AcceptDamage, such damage makes Recover return
	// node.ErrDamageNotAccepted.
	AcceptDamage bool
	// Machines names the groups that run your own state machine (MachineGroup). Recover treats
	// every other group as a store, unless the group is a log.
	Machines []string
	// MinRevision is a lower bound for the revision at which the stores continue after the
	// recovery. By default that revision is derived from the system clock. Recover fails if that
	// clock is more than a minute behind the time of the last log entry. Setting MinRevision skips
	// that check.
	MinRevision Revision
	// Rehearsal makes the new cluster an unrelated one, for a trial. It has no effect on the old cluster's
	// nodes and clients, and can't write to its archive. Otherwise the new cluster is the old one's successor,
	// which continues the archive after one backup with archive.BackupOptions.TakeOver.
	Rehearsal bool
}

// Recover makes a cluster available again after it has lost a majority of its voters. It converts
// the directory of a surviving node, in place, into a working one-node cluster. Stop that node
// before you call Recover. After Recover, open the directory as usual. Other nodes can then join
// with empty directories.
//
// Each store continues at a revision that is higher than every revision of the lost cluster. A
// watch that resumes from an old revision fails with ErrCompacted. Each lease restarts with its
// full TTL.
//
// node.Recover describes what may be lost, what happens to old members, and the errors.
func Recover(ctx context.Context, opts RecoverOptions) (*node.Recovery, error) {
	return node.Recover(ctx, node.RecoverOptions{
		Dir: opts.Dir, Others: opts.Others, DryRun: opts.DryRun, AcceptDamage: opts.AcceptDamage,
		TrustClock: opts.MinRevision != 0, Applied: appliedInEngines, Rehearsal: opts.Rehearsal,
		Checkpointer: new(Factory),
		Begin: func(g node.HeldGroup, now, written time.Time) (node.FirstCommand, error) {
			found := machineEvidence{written: written}
			for _, dir := range append([]string{opts.Dir}, opts.Others...) {
				if err := found.read(ctx, dir, g.ID); err != nil {
					return node.FirstCommand{}, err
				}
			}
			isStore := !slices.Contains(opts.Machines, g.Name)
			if err := found.check(isStore); err != nil || !isStore {
				return node.FirstCommand{}, err
			}
			return raiseRevision(now, written, found.revision, opts.MinRevision)
		},
	})
}

// appliedInEngines reads the applied indexes in a stopped node's Pebble store.
func appliedInEngines(ctx context.Context, dir string, places []statemachine.Place) ([]raft.Index, error) {
	applied, faults, err := pebble.Verify(ctx, filepath.Join(dir, datadir.EnginesDir), places)
	return applied, errors.Join(err, errors.Join(faults...))
}

// machineEvidence is what the survivors' files show about a group's state machine, without loading
// it. The node file does not record which machine a group has.
type machineEvidence struct {
	// written is the time of the last entry that the recovery keeps.
	written time.Time
	// hasEntries is set if a log has a data entry, and hasCommand if one of them is a store's command.
	hasEntries, hasCommand bool
	// hasOtherSnapshot is set if a snapshot is intact, but is not a store's.
	hasOtherSnapshot bool
	// revision is an upper bound of the store's revision. It matters if an earlier MinRevision has
	// put that ahead of the clock.
	revision Revision
}

func (e *machineEvidence) check(isStore bool) error {
	switch {
	case e.hasCommand && !isStore:
		return errors.New("it is a store, but is named as a group with its own state machine")
	case (e.hasEntries || e.hasOtherSnapshot) && !e.hasCommand && isStore:
		return errors.New("its data is not that of a store; if it has the program's own state machine, " +
			"name it in RecoverOptions.Machines (--machine)")
	}
	return nil
}

// read adds the evidence from a survivor's replica. It ignores damage, which node.Recover reports.
func (e *machineEvidence) read(ctx context.Context, nodeDir string, id node.GroupID) error {
	files, err := node.View(fs.ReadOnly, nodeDir)
	if err != nil {
		files = fs.ReadOnly
	}
	dir := datadir.Replica(nodeDir, id)
	in, err := ledger.Inspect(files, dir)
	if err != nil {
		return nil
	}
	revision, snapshotEnd := e.readSnapshot(files, dir, in.Identity)
	_, _, err = in.Walk(func(rec ledger.Record) error {
		if rec.Kind != raft.KindData {
			return nil
		}
		e.hasEntries, e.hasCommand = true, e.hasCommand || kvmachine.IsCommand(rec.Body)
		if rec.ID.Index > snapshotEnd && !time.Unix(0, rec.Time).After(e.written) {
			revision = max(revision+1, kvmachine.RaisesTo(rec.Body))
		}
		return ctx.Err()
	})
	e.revision = max(e.revision, revision)
	return err
}

// readSnapshot returns the revision and the index of a store's newest readable snapshot, or zeros.
func (e *machineEvidence) readSnapshot(files fs.FS, dir string, id ledger.Identity) (Revision, raft.Index) {
	store, err := snapshot.View(files, datadir.Snapshots(dir),
		snapshot.Identity{Cluster: id.Cluster, Group: id.Group, Incarnation: id.Incarnation})
	if err != nil {
		return 0, 0
	}
	store.SetCheckpointer(new(Factory))
	for _, meta := range slices.Backward(store.List()) {
		chunks, err := store.Open(meta)
		if err != nil {
			continue
		}
		state, err := image.NewReader(chunks)
		if err = errors.Join(err, chunks.Close()); err == nil {
			return Revision(state.Header().Revision), meta.Base.ID.Index
		}
		e.hasOtherSnapshot = e.hasOtherSnapshot || errors.Is(err, image.ErrFormat)
	}
	return 0, 0
}
