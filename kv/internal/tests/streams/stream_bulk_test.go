package streams_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// Together the batches have more messages than may wait to be indexed.
func TestConcurrentBatchesOfAppendsAreNotRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const writers = 12
		store, ctx := kvtest.NewWith(t, 1, kvtest.Options{Seed: 1}).Store(0), hosttest.Context(t)
		_, err := store.Stream("other").Append(ctx, nil)
		require.NoError(t, err)
		batch := kv.Do(slices.Repeat([]kv.Op{kv.Append("b", nil)}, kvlimit.MaxOps)...)
		done := make(chan error, writers)
		for range writers {
			go func() {
				_, err := store.Txn(ctx, batch)
				done <- err
			}()
		}
		synctest.Wait()
		_, err = store.Stream("other").Append(ctx, nil)
		require.NoError(t, err, "another client is not affected")
		for range writers {
			require.NoError(t, <-done)
		}
		info, err := store.Stream("b").Info(ctx)
		require.NoError(t, err)
		require.EqualValues(t, writers*kvlimit.MaxOps, info.Next)
	})
}
