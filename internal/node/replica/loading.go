package replica

import (
	"context"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file lets an open, empty replica be filled from a backup. While lifecycle.loading is set, the Raft loop leaves
// the log alone, so the caller can append to it and flush it.

// BeginLoading lets the caller fill the log of an empty replica, until EndLoading.
func (r *Replica) BeginLoading(ctx context.Context) error {
	r.life.loading.Store(true)
	return r.awaitSyncer(ctx)
}

// awaitSyncer waits until the Raft loop has seen lifecycle.loading, and the syncer has finished with the replica.
func (r *Replica) awaitSyncer(ctx context.Context) error {
	if r.Node.Opts.Manual {
		return nil
	}
	done := make(chan struct{})
	r.tell(awaitIdle{done: done})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// EndLoading hands the applier and the Raft loop what OpenGroup would have made of the files.
func (r *Replica) EndLoading(ctx context.Context, hasSnapshot bool, snapshotAt raft.Index, ages string) (err error) {
	next := &installedMachine{base: r.Ledger.Base()}
	if hasSnapshot {
		if next.base, err = r.Ledger.BaseAt(snapshotAt); err != nil {
			return err
		}
		next.place = r.machines.place(r.Ledger.EngineEpoch() + 1)
		next.machine, err = r.machines.openFrom(next.base, next.place, nil,
			func(struct{}) bool { return ctx.Err() == nil })
		if err == nil {
			err = r.Ledger.CommitEngineEpoch(next.place.Epoch)
		}
		if err != nil {
			return err
		}
	}
	at := r.Ledger.Restart()
	at.State = raft.HardState{Term: at.Last.Term, Vote: r.Node.ID()} // Restart has the one from OpenGroup.
	at.Commit = next.base.ID.Index
	r.Node.groupsMu.Lock()
	defer r.Node.groupsMu.Unlock()
	core, err := r.newCore(at)
	if err != nil {
		return err
	}
	core.EnterTimeline(r.Node.Timeline())
	next.afterRestore = &backupLoaded{core, at, ages}
	r.snapshots.installed.Store(next)
	r.Node.applier.work.add(r)
	r.Node.provisioner.work.Add(r)
	return nil
}

// takeBackup continues from the state of a backup.
func (s *applyState) takeBackup(next *installedMachine) {
	if next.machine != nil {
		s.useMachine(next)
	}
	s.stateRecovered(next.base)
	s.progress.removed.Raise(uint64(s.ledger.BaseID().Index))
	s.r.tell(next.afterRestore)
}
