package space_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func TestCompactionWaitsForAScanUntilItEndsOrIsAbandoned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := kvtest.NewWith(t, 2, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Groups[0].KeepHistory = 3 * time.Second
		}})
		c.SetLeader(0)
		writeFor := func(seconds int) {
			for i := range seconds {
				_, err := c.Store(0).Put(ctx, []byte{byte(i % 2)}, nil)
				require.NoError(t, err)
				time.Sleep(time.Second)
			}
		}
		requireCompacted := func(revision kv.Revision) {
			_, err := c.Store(0).Range(ctx, kv.RangeOptions{Revision: revision})
			require.ErrorIs(t, err, kv.ErrCompacted)
		}
		writeFor(2)
		pages := kv.RangeOptions{MaxBytes: 1}
		for name, store := range map[string]paging.Store{"client": c.Client(), "follower": c.Store(1)} {
			var revision kv.Revision
			for page, err := range paging.Read(ctx, store, pages, 0) {
				require.NoError(t, err, name)
				revision = page.Revision
				writeFor(15)
			}
			requireCompacted(revision)
		}
		var abandoned kv.RangeResult
		for node := range 2 {
			var err error
			abandoned, err = c.Store(node).Range(ctx, pages)
			require.NoError(t, err)
		}
		writeFor(95)
		requireCompacted(abandoned.Revision)
	})
}

func TestALargeDeleteCanBeUndoneAfterTheUsualHistory(t *testing.T) {
	onFilledNode(t, func(g *kv.GroupOptions) { g.KeepHistory = 0 }, func(t *testing.T, c *shrinkCluster) {
		c.wait()
		c.deleteKeys(shrinkKeys)
		time.Sleep(kv.DefaultKeepHistory + time.Minute)
		result, err := undo.Prefix(c.ctx, c.Store(0), undo.Options{All: true, Revision: shrinkKeys, DryRun: true})
		require.NoError(t, err)
		require.EqualValues(t, shrinkKeys, result.Keys[undo.Create])

		require.NoError(t, c.Store(0).Compact(c.ctx, result.Before))
		c.wait()
		c.requireReturned(0)
	})
}

func TestALargeDeleteDoesNotExtendAnExplicitHistory(t *testing.T) {
	explicit := func(g *kv.GroupOptions) { g.KeepHistory = kv.DefaultKeepHistory }
	onFilledNode(t, explicit, func(t *testing.T, c *shrinkCluster) {
		c.wait()
		c.deleteKeys(shrinkKeys)
		time.Sleep(kv.DefaultKeepHistory + time.Minute)
		_, err := c.Store(0).Range(c.ctx, kv.RangeOptions{Revision: shrinkKeys, CountOnly: true})
		require.ErrorIs(t, err, kv.ErrCompacted)
	})
}

func TestHistoryExpiresAcrossRestarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newShrinkCluster(t, 1, kv.BTree, func(g *kv.GroupOptions) { g.KeepHistory = 30 * time.Second })
		for range 3 {
			_, err := c.Store(0).Put(c.ctx, b("k"), nil)
			require.NoError(t, err)
		}
		for _, want := range []error{nil, nil, kv.ErrCompacted} {
			time.Sleep(14900 * time.Millisecond)
			_, err := c.Store(0).GetWith(c.ctx, b("k"), kv.GetOptions{Revision: 1})
			require.ErrorIs(t, err, want)
			c.Crash(0)
			time.Sleep(time.Hour)
			c.Restart(0)
		}
	})
}

func TestDeletingAFewLargeKeysKeepsTheHistoryAcrossARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newShrinkCluster(t, 1, kv.Pebble, func(g *kv.GroupOptions) { g.KeepHistory = 0 })
		const keys, large = 40, 12
		for i := range keys {
			var value []byte
			if i < large {
				value = make([]byte, 30_000)
			}
			_, err := c.Store(0).Put(c.ctx, fmt.Appendf(nil, "k%03d", i), value)
			require.NoError(t, err)
		}
		c.deleteKeys(large)
		time.Sleep(2 * time.Second)
		c.Restart(0)
		time.Sleep(kv.DefaultKeepHistory + time.Minute)
		_, err := c.Store(0).GetWith(c.ctx, b("k000"), kv.GetOptions{Revision: keys})
		require.NoError(t, err)
	})
}

func TestARestartLeavesTimeToCallKeepHistoryAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newShrinkCluster(t, 1, kv.BTree, func(g *kv.GroupOptions) { g.KeepHistory = 10 * time.Second })
		store := c.Store(0)
		go func() { _ = store.KeepHistory(c.ctx, time.Hour, 0) }()
		for range 3 {
			_, err := store.Put(c.ctx, b("k"), nil)
			require.NoError(t, err)
		}
		time.Sleep(30 * time.Second)
		c.Restart(0)
		time.Sleep(5 * time.Second)
		_, err := c.Store(0).GetWith(c.ctx, b("k"), kv.GetOptions{Revision: 1})
		require.NoError(t, err)
	})
}
