package conformance_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// This file tests that the calls which run for as long as a store does end with it.

var idleJobs = stream.New[int]("idle")

// loops have nothing to do in a store without writes.
var loops = map[string]func(context.Context, kv.DB) error{
	"Work": func(ctx context.Context, db kv.DB) error {
		return idleJobs.Work(ctx, db, "work", stream.WorkOptions{}, func(context.Context, stream.Job[int]) error {
			return nil
		})
	},
	"Consume": func(ctx context.Context, db kv.DB) error {
		return stream.Consume(ctx, db, "idle", "consume", func(*kv.Tx, stream.Message) error {
			return nil
		})
	},
	"Periodic": func(ctx context.Context, db kv.DB) error {
		return idleJobs.Periodic(ctx, db, "daily", stream.Every(24*time.Hour), func(time.Time) int { return 0 })
	},
	"WhileLeader": func(ctx context.Context, db kv.DB) error {
		return coord.WhileLeader(ctx, db, "leader", func(ctx context.Context, _ coord.Token) { <-ctx.Done() })
	},
	"Mirror": func(ctx context.Context, db kv.DB) error {
		m := mirror.New(ctx, db, mirror.Options{Prefix: []byte("mirrored/")})
		defer m.Close()
		for _, err := range m.Updates(ctx) {
			if err != nil {
				return err
			}
		}
		return nil
	},
}

// expectLoopsToEnd runs each loop on each DB. They must run until the event, and fail within half a minute of it.
func expectLoopsToEnd(ctx context.Context, t *testing.T, dbs map[string]kv.DB, event func()) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var due atomic.Bool
	for through, db := range dbs {
		for name, loop := range loops {
			running.Go(func() {
				err := loop(ctx, db)
				assert.True(t, due.Load(), "%s through %s has ended early: %v", name, through, err)
				assert.NoError(t, ctx.Err(), "%s through %s goes on", name, through)
				assert.Error(t, err, "%s through %s", name, through)
			})
		}
	}
	time.Sleep(5 * time.Second)
	due.Store(true)
	event()
	time.Sleep(30 * time.Second)
}

func TestLoopsEndWhenTheirStoreIsDropped(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		dbs := map[string]kv.DB{
			"a replica":                  c.Host(1).Store(tenant),
			"a handle beside a replica":  c.Host(0).DB(tenant),
			"a handle without a replica": c.Host(3).DB(tenant),
			"a client":                   c.ClientWith(client.Options{Group: tenant}),
			"a client's handle":          c.Client().DB(tenant),
		}
		expectLoopsToEnd(ctx, t, dbs, func() { replaceTenant(ctx, t, c) })
		left, err := c.Host(0).DB(tenant).Range(ctx, kv.RangeOptions{Prefix: []byte("@")})
		require.NoError(t, err)
		require.Empty(t, left.Items, "no loop continues in the next store")
	})
}

func TestEachStoreEndsItsRunsWhenItsNodeIsRemoved(t *testing.T) {
	for i := range 6 {
		removed := i % 3 // One of the three leads the store.
		cutOff := i >= 3
		withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
			var running atomic.Int64
			var each sync.WaitGroup
			defer each.Wait()
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			each.Go(func() {
				err := c.Host(removed).EachStore(ctx, func(ctx context.Context, _ string, _ kv.DB) error {
					running.Add(1)
					defer running.Add(-1)
					<-ctx.Done()
					return nil
				})
				assert.ErrorIs(t, err, context.Canceled)
			})
			time.Sleep(5 * time.Second)
			require.EqualValues(t, 2, running.Load())
			if cutOff {
				c.Isolate(removed)
				time.Sleep(5 * time.Second)
			}
			removeNode(ctx, t, c, removed)
			c.Heal()
			time.Sleep(30 * time.Second)
			require.Zero(t, running.Load(), "node %d, cut off: %v", removed, cutOff)
		})
	}
}
