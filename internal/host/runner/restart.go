package runner

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// This file has the steps of Close that only serve the next start.

// snapshotTimeout limits snapshotForRestart.
const snapshotTimeout = 10 * time.Second

// minReplayBytes is the amount of log from which a snapshot shortens a restart noticeably.
const minReplayBytes = 64 << 20

// snapshotForRestart takes a snapshot of each in-memory store for which that is cheaper than replaying its log.
func (r *Runner) snapshotForRestart() {
	ctx, cancel := context.WithTimeout(r.Life.Graceful(), snapshotTimeout)
	defer cancel()
	for _, g := range r.Groups.All() {
		if !g.IsStore || r.Engine != engines.BTree || g.Replica == nil || ctx.Err() != nil {
			continue
		}
		// A byte of the log takes about four times as long to replay as a byte of a snapshot takes to write.
		if g.Replica.BytesSinceSnapshot() < max(minReplayBytes, g.Replica.SnapshotBytes()/4) {
			continue
		}
		r.Log.Info("taking a snapshot, so that the next start is quick", "group", g.Name)
		if err := takeSnapshot(ctx, g.Replica); err != nil {
			r.Log.Info("the next start replays the log instead", "group", g.Name, "err", err)
		}
	}
}

func takeSnapshot(ctx context.Context, g *replica.Group) error {
	export, err := g.Export(ctx)
	if err != nil {
		return err
	}
	defer export.Close()
	reader, err := export.NewSnapshot(ctx)
	if reader == nil {
		return cmp.Or(err, errors.New("the replica can't take a snapshot now"))
	}
	return reader.Close()
}

// A closing host writes historySavers history files at a time, and waits for them for up to historySaveTimeout.
const (
	historySavers      = 16
	historySaveTimeout = 2 * time.Second
)

// saveHistories saves the ages of the idle stores' revisions. A store that it skips keeps its history longer, as after
// a crash. The node must still be open.
func (r *Runner) saveHistories() {
	ctx, cancel := context.WithTimeout(context.Background(), historySaveTimeout)
	defer cancel()
	var saves sync.WaitGroup
	slots := make(chan struct{}, historySavers)
	r.Life.Spawn(func() { // A save that hangs must not keep the node open. Close waits for the jobs afterwards.
		defer cancel()
		defer saves.Wait()
		for _, g := range r.Groups.All() {
			slots <- struct{}{}
			saves.Go(func() {
				if g.Store != nil && ctx.Err() == nil {
					g.Store.Maintainer().SavePostponed()
				}
				<-slots
			})
		}
	})
	<-ctx.Done()
}
