package store_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// A caller may reuse its slices as soon as Watch or NewWatcher has returned.
func TestAWatchKeepsNoSliceOfItsCaller(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		prefix, from, to := b("jobs/"), b("jobs/"), b("jobs0")
		byPrefix := s.Watch(ctx, kv.WatchOptions{Prefix: prefix})
		byBounds := s.Watch(ctx, kv.WatchOptions{From: from, To: to})
		cursor := kvmachine.NewWatcher(bridge.Group(s.Group()), kv.WatchOptions{From: from, To: to}, func() {})
		defer cursor.Close()
		copy(prefix, "mail/")
		copy(from, "mail/")
		copy(to, "mail0")
		_, err := s.Txn(ctx, kv.Do(kv.Put(b("jobs/1"), nil), kv.Put(b("mail/1"), nil)))
		require.NoError(t, err)

		events, _ := take(t, 1, byPrefix)
		require.Equal(t, "jobs/1", string(events[0].Item.Key))
		events, _ = take(t, 1, byBounds)
		require.Equal(t, "jobs/1", string(events[0].Item.Key))
		batch, _, err := cursor.Next()
		require.NoError(t, err)
		require.Len(t, batch.Events, 1)
		require.Equal(t, "jobs/1", string(batch.Events[0].Item.Key))
	})
}

func TestPreviousValuesCountTowardsTheSizeOfABatch(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		const keys, valueBytes = 16, 256 << 10
		for i := range keys {
			_, err := s.Put(ctx, fmt.Append(nil, i), make([]byte, valueBytes))
			require.NoError(t, err)
		}
		opts := kv.WatchOptions{Revision: keys + 1, Previous: true}
		live := kvmachine.NewWatcher(bridge.Group(s.Group()), opts, func() {})
		_, _, err := live.Next()
		require.NoError(t, err)
		for i := range keys {
			_, err := s.Delete(ctx, fmt.Append(nil, i))
			require.NoError(t, err)
		}
		// The second watcher begins after the first has ended, so it reads the history.
		for _, w := range []*kvmachine.Watcher{live, kvmachine.NewWatcher(bridge.Group(s.Group()), opts, func() {})} {
			for next := opts.Revision; next <= 2*keys; {
				batch, ok, err := w.Next()
				require.NoError(t, err)
				require.True(t, ok)
				require.LessOrEqual(t, len(batch.Events)*valueBytes, 1<<20+valueBytes)
				for _, e := range batch.Events {
					require.Equal(t, next, e.Item.ModRevision)
					require.Equal(t, valueBytes, len(e.Previous.Value))
					next++
				}
				require.Equal(t, next-1, batch.Revision)
			}
			w.Close()
		}
	})
}
