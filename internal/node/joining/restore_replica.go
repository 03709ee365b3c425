package joining

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// This file fills an open, empty replica from a backup. Between BeginLoading and EndLoading, the Raft loop leaves the
// log alone, so the joiner can act as its Raft loop and syncer.

// load writes the group's log and snapshot, and returns the end of the log.
func (g *loadedGroup) load(ctx context.Context, d *rebuild.Dir) (ledger.Tip, error) {
	content := controller.ContentOf(&g.ReplicaData, d.ID.Directory)
	r := g.replica
	if r == nil {
		return d.Build(ctx, datadir.Replica(d.Path, g.Group.ID), content, rebuild.FirstEngineEpoch)
	}
	b := rebuild.Log{Ledger: r.Ledger, HasProvisioner: true}
	err := r.BeginLoading(ctx)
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
		err = rebuild.StoreSnapshot(ctx, r.SnapshotStore(), r.Ledger, content)
	}
	return b.Tip(), err
}

// begin appends the first entries of the timeline.
func (g *loadedGroup) begin(d *rebuild.Dir, start rebuild.Timeline) error {
	if g.replica == nil {
		return d.Begin(datadir.Group(g.Group), start, g.cut)
	}
	return d.AppendFirst(rebuild.Log{Ledger: g.replica.Ledger, HasProvisioner: true}, start, g.cut)
}

// resume hands the applier and the Raft loop what OpenGroup would have made of the files.
func (g *loadedGroup) resume(ctx context.Context) (err error) {
	r := g.replica
	if r == nil {
		return nil
	}
	return r.EndLoading(ctx, g.Snapshot != nil, g.SnapshotAt.Index, g.Ages)
}
