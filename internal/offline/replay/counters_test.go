package replay_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// trimmedSource has no log before its snapshot.
type trimmedSource struct {
	archive.Source
	base raft.Index
}

func (s trimmedSource) Records(ctx context.Context, group string, after raft.EntryID, maxBytes int) ([]byte, error) {
	if after.Index < s.base {
		return nil, &ledger.CompactedError{}
	}
	return s.Source.Records(ctx, group, after, maxBytes)
}

func (s trimmedSource) Snapshot(ctx context.Context, group string) (*archive.Snapshot, error) {
	snapshot, err := s.Source.Snapshot(ctx, group)
	if err == nil {
		snapshot.LogBase = snapshot.Base
	}
	return snapshot, err
}

func TestCountersAreFoundAfterAGapThatFollowsAnEmptyStore(t *testing.T) {
	ctx := t.Context()
	store := open(t, t.TempDir())
	backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
	source, _ := export.OfReplica(bridge.Group(store.Group()))
	defer source.Close()
	source.Node = bridge.Node(store.Host().Node())
	_, err := backups.Backup(ctx, source, archive.BackupOptions{})
	require.NoError(t, err)

	orders := table.New[int64, string]("orders")
	for range 3 {
		id, err := table.NextID(ctx, store, orders)
		require.NoError(t, err)
		require.NoError(t, orders.On(store).Create(ctx, id, "open"))
	}
	result, err := backups.Backup(ctx, trimmedSource{source, store.Group().Committed()}, archive.BackupOptions{})
	require.NoError(t, err)
	require.True(t, result.Groups[0].Gap)

	catalog, err := backups.Open(ctx)
	require.NoError(t, err)
	series := catalog.Series[0]
	require.Zero(t, series.Groups[0].Ranges[0].LastRevision)
	found := tablecatalog.NewCounters()
	require.NoError(t, replay.CountersInArchive(ctx, found, series, series.Groups[0], time.Time{}))
	require.Equal(t, map[string]int64{"orders": 3}, found.Highest())
}
