package engines_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestReadOnlyStoreOfOneReplicaWarns(t *testing.T) {
	withCheckpoints(t, func(*kv.Options) {}, func(t *testing.T, c *checkpointCluster) {
		want, err := c.stores[0].Range(t.Context(), kv.RangeOptions{})
		require.NoError(t, err)
		require.NotEmpty(t, want.Items)
		require.NoError(t, c.stores[0].Close())
		var log bytes.Buffer
		opts := kv.ReadOnlyOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		s, err := hosttest.OpenUnchanged(t, c.opts[0].Dir, opts)
		require.NoError(t, err)
		require.False(t, s.Confirmed())
		require.Contains(t, log.String(), "may never have been committed")
		got, err := s.Range(t.Context(), kv.RangeOptions{})
		require.NoError(t, err)
		require.Equal(t, want.Items, got.Items)
	})
}

func TestReadOnlyStoreReportsProgressAndCanBeCanceled(t *testing.T) {
	withCheckpoints(t, func(*kv.Options) {}, func(t *testing.T, c *checkpointCluster) {
		c.stop(0)
		var reports []int64
		opts := kv.ReadOnlyOptions{Logger: hosttest.Quiet, Progress: func(bytes int64) { reports = append(reports, bytes) }}
		_, err := hosttest.OpenUnchanged(t, c.opts[0].Dir, opts)
		require.NoError(t, err)
		require.Greater(t, len(reports), 1)
		require.IsNonDecreasing(t, reports)

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		calls := 0
		opts.Progress = func(int64) {
			calls++
			cancel()
		}
		_, err = kv.OpenReadOnly(ctx, c.opts[0].Dir, opts)
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, 1, calls, "the copy stops inside the snapshot")
	})
}
