package conformance_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestASleepingWorkerFollowsItsStoreUntilThatIsDropped(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		handled := make(chan int, 1)
		ended := make(chan error, 1)
		go func() {
			opts := stream.WorkOptions{SleepAfter: time.Second, Logger: slog.New(slog.DiscardHandler)}
			ended <- movedJobs.Work(ctx, c.Host(0).DB(tenant), "w", opts, func(_ context.Context, job stream.Job[int]) error {
				handled <- job.Value
				return nil
			})
		}()
		db := c.Host(1).DB(tenant)
		for n, move := range [][2]int{{0, 3}, {3, 0}} {
			time.Sleep(3 * time.Second)
			moveTenant(t, c, move[0], move[1], 1)
			time.Sleep(3 * time.Second)
			var instances []int
			for consumer, err := range stream.Consumers(ctx, db, "") {
				require.NoError(t, err)
				instances = append(instances, consumer.Instances)
			}
			require.Equal(t, []int{0}, instances)
			require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
				movedJobs.Append(tx, n)
				return nil
			}))
			time.Sleep(time.Second)
			require.Len(t, handled, 1)
			require.Equal(t, n, <-handled)
		}
		time.Sleep(3 * time.Second)
		require.NoError(t, c.Host(1).DropGroup(ctx, tenant))
		require.ErrorIs(t, <-ended, kv.ErrGroupDropped)
	})
}
