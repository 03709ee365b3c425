package store_test

import (
	"context"
	"fmt"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// take returns the next n events of a watch, and the revision that came with the last of them.
func take(t *testing.T, n int, watch iter.Seq2[kv.WatchBatch, error]) (events []kv.Event, upTo kv.Revision) {
	t.Helper()
	for batch, err := range watch {
		require.NoError(t, err)
		events, upTo = append(events, batch.Events...), batch.Revision
		if len(events) >= n {
			break
		}
	}
	require.Len(t, events, n)
	return events, upTo
}

// failure returns the error that ends a watch at once.
func failure(t *testing.T, watch iter.Seq2[kv.WatchBatch, error]) error {
	t.Helper()
	for batch, err := range watch {
		require.Error(t, err, "%v", batch)
		return err
	}
	t.Fatal("the watch ended without an error")
	return nil
}

func TestWatchGivesWhatChanges(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		_, err := s.Put(ctx, b("a/1"), b("before"))
		require.NoError(t, err)
		watch := s.Watch(ctx, kv.WatchOptions{Prefix: b("a/"), Previous: true})
		_, err = s.Put(ctx, b("b"), b("elsewhere"))
		require.NoError(t, err)
		_, err = s.Txn(ctx, model.Do(model.Put(b("a/2"), b("new")), model.Put(b("a/1"), b("after")), model.Put(b("c"), nil)))
		require.NoError(t, err)
		_, err = s.DeletePrefix(ctx, b("a/"))
		require.NoError(t, err)

		first := kv.Item{Key: b("a/1"), Value: b("before"), CreateRevision: 1, ModRevision: 1, Version: 1}
		second := kv.Item{Key: b("a/2"), Value: b("new"), CreateRevision: 3, ModRevision: 3, Version: 1}
		changed := kv.Item{Key: b("a/1"), Value: b("after"), CreateRevision: 1, ModRevision: 3, Version: 2}
		expected := []kv.Event{{Item: second}, {Item: changed, Previous: &first},
			{Item: kv.Item{Key: b("a/1"), ModRevision: 4}, Deleted: true, Previous: &changed},
			{Item: kv.Item{Key: b("a/2"), ModRevision: 4}, Deleted: true, Previous: &second}}
		events, upTo := take(t, 4, watch)
		require.Equal(t, expected, events)
		require.Equal(t, kv.Revision(4), upTo)
		events, _ = take(t, 4, watch)
		require.Equal(t, expected, events, "the loop may begin again")

		events, _ = take(t, 5, s.Watch(ctx, kv.WatchOptions{Revision: 1, To: b("b")}))
		require.Equal(t, kv.Event{Item: first}, events[0])
	})
}

func TestWatchOfAFutureRevisionIsSilentUntilThen(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		watch := s.Watch(ctx, kv.WatchOptions{Revision: 3})
		for i := range 4 {
			_, err := s.Put(ctx, b("k"), fmt.Append(nil, i+1))
			require.NoError(t, err)
		}
		events, _ := take(t, 2, watch)
		require.Equal(t, b("3"), events[0].Item.Value)
	})
}

func TestWatchSaysHowFarItIs(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		_, err := s.Put(ctx, b("k"), nil)
		require.NoError(t, err)
		next, stop := iter.Pull2(s.Watch(ctx, kv.WatchOptions{Prefix: b("x"), Progress: true}))
		defer stop()
		batch, err, _ := next()
		require.NoError(t, err)
		require.Equal(t, kv.WatchBatch{Revision: 1}, batch, "it has caught up")
		_, err = s.Put(ctx, b("k"), nil)
		require.NoError(t, err)
		batch, err, _ = next()
		require.NoError(t, err)
		require.Equal(t, kv.WatchBatch{Revision: 2}, batch, "others have changed something")
	})
}

func TestWatchEnds(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		for range 5 {
			_, err := s.Put(ctx, b("k"), b("v"))
			require.NoError(t, err)
		}
		early := s.Watch(ctx, kv.WatchOptions{Revision: 2})
		require.NoError(t, s.Compact(ctx, 4))
		for _, watch := range []iter.Seq2[kv.WatchBatch, error]{early, s.Watch(ctx, kv.WatchOptions{Revision: 1})} {
			err := failure(t, watch)
			require.ErrorIs(t, err, kv.ErrCompacted)
			var compacted *kv.RevisionError
			require.ErrorAs(t, err, &compacted)
			events, _ := take(t, int(6-compacted.Bound), s.Watch(ctx, kv.WatchOptions{Revision: compacted.Bound, Previous: true}))
			require.NotNil(t, events[0].Previous, "where it can begin, it has what was before, too")
		}

		var invalid *kv.InvalidError
		require.ErrorAs(t, failure(t, s.Watch(ctx, kv.WatchOptions{Prefix: b("a"), To: b("b")})), &invalid)
		ended, cancel := context.WithCancel(ctx)
		watch := s.Watch(ended, kv.WatchOptions{})
		cancel()
		require.ErrorIs(t, failure(t, watch), context.Canceled)
		require.ErrorIs(t, failure(t, s.Watch(ended, kv.WatchOptions{})), context.Canceled)

		watch = s.Watch(ctx, kv.WatchOptions{})
		closed := make(chan error)
		go func() { closed <- s.Close() }()
		require.ErrorIs(t, failure(t, watch), kv.ErrClosed)
		require.NoError(t, <-closed)
	})
}

// TestWatchGoesOnAfterARestart: a caller that resumes from the last batch's revision misses nothing.
func TestWatchGoesOnAfterARestart(t *testing.T) {
	t.Parallel()
	for _, kind := range hosttest.Engines {
		ctx, dir := hosttest.Context(t), t.TempDir()
		s := hosttest.Open(t, dir, kind)
		watch := s.Watch(ctx, kv.WatchOptions{})
		for i := range 3 {
			_, err := s.Put(ctx, b("k"), fmt.Append(nil, i))
			require.NoError(t, err)
		}
		events, upTo := take(t, 3, watch)
		require.Equal(t, b("2"), events[2].Item.Value)
		_, err := s.Put(ctx, b("k"), b("unseen"))
		require.NoError(t, err)
		require.NoError(t, s.Close())

		s = hosttest.Open(t, dir, kind)
		events, _ = take(t, 1, s.Watch(ctx, kv.WatchOptions{Revision: upTo + 1}))
		require.Equal(t, b("unseen"), events[0].Item.Value)
		require.NoError(t, s.Close())
	}
}
