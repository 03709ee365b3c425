package stream_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// The test runs the recipe of docs/guides/workers.md, which is in example_work_test.go.
func TestTheRecipeForUniqueJobsLosesNoTrigger(t *testing.T) {
	embedded(t, func(f fixture) {
		var state, synced, runs, running atomic.Int64
		var broken atomic.Bool
		defer func(original func(context.Context, string) error) { syncUser = original }(syncUser)
		syncUser = func(context.Context, string) error {
			runs.Add(1)
			if running.Add(1) > 1 {
				f.Error("two jobs of a user run at once")
			}
			defer running.Add(-1)
			seen := state.Load()
			time.Sleep(10 * time.Second)
			if broken.Load() {
				return errBroken
			}
			synced.Store(seen)
			return nil
		}
		trigger := func() {
			state.Add(1)
			require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error { return requestSync(tx, "ann") }))
		}
		trigger()
		trigger()
		stop := f.background(func(ctx context.Context) error {
			return syncs.Work(ctx, f.db, "c", stream.WorkOptions{MaxAttempts: 2, Logger: quiet},
				func(ctx context.Context, job stream.Job[string]) error { return handleSync(ctx, f.db, job) })
		})
		defer stop()
		time.Sleep(5 * time.Second)
		trigger()
		trigger()
		time.Sleep(time.Minute)
		require.Equal(f, state.Load(), synced.Load(), "a trigger while the job runs")
		require.EqualValues(f, 2, runs.Load(), "triggers share a waiting job")

		broken.Store(true)
		trigger()
		time.Sleep(time.Minute)
		require.EqualValues(f, 1, f.consumers("syncs")[0].Dead)
		broken.Store(false)
		trigger()
		time.Sleep(time.Minute)
		require.Equal(f, state.Load(), synced.Load(), "a trigger after a dead letter")
	})
}
