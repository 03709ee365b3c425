package restorer

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// RecoverOptions are kv.RecoverOptions, which documents them. The two types convert to each other.
type RecoverOptions struct {
	Dir          string
	Others       []string
	DryRun       bool
	AcceptDamage bool
	Machines     []string
	MinRevision  model.Revision
	Rehearsal    bool
}

// Recover turns a survivor's directory into a one-node cluster, and raises the revisions of its stores; see
// kv.Recover. checkpoints reads the snapshots that are checkpoints of an engine.
func Recover(
	ctx context.Context, opts RecoverOptions, checkpoints statemachine.Checkpointer,
) (*nodemodel.Recovery, error) {
	return controller.Recover(ctx, controller.RecoverOptions{
		Dir: opts.Dir, Others: opts.Others, DryRun: opts.DryRun, AcceptDamage: opts.AcceptDamage,
		TrustClock: opts.MinRevision != 0, Applied: appliedInEngines, Rehearsal: opts.Rehearsal,
		Checkpointer: checkpoints,
		Begin: func(g node.HeldGroup, now, written time.Time) (nodemodel.FirstCommand, error) {
			found := machineEvidence{checkpoints: checkpoints, written: written}
			for _, dir := range append([]string{opts.Dir}, opts.Others...) {
				if err := found.read(ctx, dir, g.ID); err != nil {
					return nodemodel.FirstCommand{}, err
				}
			}
			isStore := !slices.Contains(opts.Machines, g.Name)
			if err := found.check(isStore); err != nil || !isStore {
				return nodemodel.FirstCommand{}, err
			}
			first, err := RaiseRevision(now, written, found.revision, opts.MinRevision)
			if opts.Rehearsal {
				first = then(first, pauseStore())
			}
			return first, err
		},
	})
}

// HasOtherMachine reports whether a stopped node's files show that a group is not a store.
func HasOtherMachine(ctx context.Context, dir string, id node.GroupID, checkpoints statemachine.Checkpointer) bool {
	found := machineEvidence{checkpoints: checkpoints}
	return found.read(ctx, dir, id) == nil && found.check(true) != nil
}

// appliedInEngines reads the applied indexes in a stopped node's Pebble store.
func appliedInEngines(ctx context.Context, dir string, places []statemachine.Place) ([]raft.Index, error) {
	applied, faults, err := pebble.Verify(ctx, filepath.Join(dir, datadir.EnginesDir), places)
	return applied, errors.Join(err, errors.Join(faults...))
}

// machineEvidence is what the survivors' files show about a group's state machine, without loading
// it. The node file does not record which machine a group has.
type machineEvidence struct {
	checkpoints statemachine.Checkpointer
	// written is the time of the last entry that the recovery keeps.
	written time.Time
	// hasEntries is set if a log has a data entry, and hasCommand if one of them is a store's command.
	hasEntries, hasCommand bool
	// hasOtherSnapshot is set if a snapshot is intact, but is not a store's.
	hasOtherSnapshot bool
	// revision is an upper bound of the store's revision. It matters if an earlier MinRevision has
	// put that ahead of the clock.
	revision model.Revision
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

// read adds the evidence from a survivor's replica. It ignores damage, which kv.Recover reports.
func (e *machineEvidence) read(ctx context.Context, nodeDir string, id node.GroupID) error {
	files, err := instance.View(fs.ReadOnly, nodeDir)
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
			revision = max(revision+kvmachine.MostRevisions(rec.Body), kvmachine.RaisesTo(rec.Body))
		}
		return ctx.Err()
	})
	e.revision = max(e.revision, revision)
	return err
}

// readSnapshot returns the revision and the index of a store's newest readable snapshot, or zeros.
func (e *machineEvidence) readSnapshot(files fs.FS, dir string, id ledger.Identity) (model.Revision, raft.Index) {
	store, err := snapshot.View(files, datadir.Snapshots(dir),
		snapshot.Identity{Cluster: id.Cluster, Group: id.Group, Incarnation: id.Incarnation})
	if err != nil {
		return 0, 0
	}
	store.SetCheckpointer(e.checkpoints)
	for _, meta := range slices.Backward(store.List()) {
		chunks, err := store.Open(meta)
		if err != nil {
			continue
		}
		state, err := image.NewReader(chunks)
		if err = errors.Join(err, chunks.Close()); err == nil {
			return model.Revision(state.Header().Revision), meta.Base.ID.Index
		}
		e.hasOtherSnapshot = e.hasOtherSnapshot || errors.Is(err, image.ErrFormat)
	}
	return 0, 0
}
