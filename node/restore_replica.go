package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file fills an open, empty replica from a backup. While lifecycle.loading is set, the owner leaves the log
// alone, so the joiner can act as its owner and syncer.

// load writes the group's log and snapshot, and returns the end of the log.
func (g *loadedGroup) load(ctx context.Context, d *rebuild.Dir) (ledger.Tip, error) {
	content := g.content(d.ID.Directory)
	r := g.replica
	if r == nil {
		return d.Build(ctx, datadir.Replica(d.Path, g.Group.ID), content, rebuild.FirstEngineEpoch)
	}
	b := rebuild.Log{Ledger: r.ledger, HasProvisioner: true}
	r.life.loading.Store(true)
	err := r.awaitSyncer(ctx)
	if err == nil {
		err = b.SetFirstMembers(d.SoleConfiguration())
	}
	if err == nil {
		err = b.StartAt(g.Base, b.EngineEpoch())
	}
	if err == nil {
		err = b.CopyRecords(ctx, content)
	}
	if err == nil && g.Snapshot != nil {
		err = rebuild.StoreSnapshot(ctx, r.snapshots.store, r.ledger, content)
	}
	return b.Tip(), err
}

// awaitSyncer waits until the owner has seen lifecycle.loading, and the syncer has finished with the replica.
func (r *replica) awaitSyncer(ctx context.Context) error {
	if r.node.opts.Manual {
		return nil
	}
	done := make(chan struct{})
	tellSyncer := func(*driver) {
		r.writes.push(writeBatch{job: func() error {
			close(done)
			return nil
		}})
		r.node.syncer.work.add(r)
	}
	r.runOnOwner(func(*driver) { r.runOnOwner(tellSyncer) }) // The first turn may have begun earlier.
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// begin appends the first entries of the timeline.
func (g *loadedGroup) begin(d *rebuild.Dir, start rebuild.Timeline) error {
	if g.replica == nil {
		return d.Begin(datadir.Group(g.Group), start, g.cut)
	}
	return d.AppendFirst(rebuild.Log{Ledger: g.replica.ledger, HasProvisioner: true}, start, g.cut)
}

// resume hands the applier and the owner what OpenGroup would have made of the files.
func (g *loadedGroup) resume(ctx context.Context) (err error) {
	r := g.replica
	if r == nil {
		return nil
	}
	next := &installedMachine{base: r.ledger.Base()}
	if g.Snapshot != nil {
		if next.base, err = r.ledger.BaseAt(g.SnapshotAt.Index); err != nil {
			return err
		}
		next.place = r.machines.place(r.ledger.EngineEpoch() + 1)
		next.machine, err = r.machines.openFrom(next.base, next.place, nil,
			func(struct{}) bool { return ctx.Err() == nil })
		if err == nil {
			err = r.ledger.CommitEngineEpoch(next.place.Epoch)
		}
		if err != nil {
			return err
		}
	}
	at := r.ledger.Restart()
	at.State = raft.HardState{Term: at.Last.Term, Vote: r.node.ID()} // Restart has the one from OpenGroup.
	at.Commit = next.base.ID.Index
	r.node.groupsMu.Lock()
	defer r.node.groupsMu.Unlock()
	core, err := r.newCore(at)
	if err != nil {
		return err
	}
	core.EnterTimeline(r.node.identity.timeline.current())
	next.afterRestore = func(d *driver) {
		d.restart(core)
		d.writer.unsynced = nil
		r.life.loading.Store(false)
		r.adoptLog(&at)
		d.retention.ages.load()
		d.retention.ages.inherit([]byte(g.Ages))
	}
	r.snapshots.installed.Store(next)
	r.node.applier.work.add(r)
	r.node.provisioner.work.add(r)
	return nil
}

// takeBackup continues from the state of a backup.
func (s *applyState) takeBackup(next *installedMachine) {
	if next.machine != nil {
		s.useMachine(next)
	}
	s.stateRecovered(next.base)
	s.progress.removed.raise(uint64(s.ledger.BaseID().Index))
	s.r.runOnOwner(next.afterRestore)
}
