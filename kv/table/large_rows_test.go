package table_test

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// Two large rows fill a batch.
const largeRowBytes = 600 << 10

// onLargeStore runs test on a cluster that accepts a batch of large rows.
func onLargeStore(t *testing.T, test func(*testing.T, context.Context, *kvtest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		configure := func(_ int, opts *kv.HostOptions) { opts.Groups[0].SegmentSize = 16 << 20 }
		test(t, t.Context(), kvtest.NewWith(t, 1, kvtest.Options{Configure: configure}))
	})
}

// loadMixed puts small rows, which are followed by large ones.
func loadMixed(t *testing.T, db kv.DB, rows *table.Table[int, user], small, large int) {
	t.Helper()
	padding := []string{strings.Repeat("x", largeRowBytes)}
	_, err := rows.On(db).Load(t.Context(), func(yield func(int, user) bool) {
		for i, u := range persons(small + large) {
			if i >= small {
				u.Tags = padding
			}
			if !yield(i, u) {
				return
			}
		}
	}, table.BulkOptions{})
	require.NoError(t, err)
}

func TestBatchesEndAtTheirSizeInBytes(t *testing.T) {
	const small, large = 20, 6
	test := func(t *testing.T, ctx context.Context, db kv.DB) {
		var reported []int
		report := func(rows int) { reported = append(reported, rows) }
		requireSmallBatches := func(what string, err error) {
			t.Helper()
			require.NoError(t, err, what)
			require.Equal(t, []int{small + 2, small + 4, small + 6}, reported, what)
			reported = nil
		}
		opts := table.BulkOptions{Progress: report}
		plain := table.New[int, user]("people")
		indexed := table.New[int, user]("people")
		all := table.Index(indexed, "all", func(user) string { return "" })

		loadMixed(t, db, plain, small, large)
		requireSmallBatches("build", all.BuildWith(ctx, db, table.BuildOptions{Progress: report}))
		loadMixed(t, db, plain, small, large)
		requireSmallBatches("pending rows", all.BuildWith(ctx, db, table.BuildOptions{Progress: report}))
		require.NoError(t, all.Verify(ctx, db))
		_, err := all.Query().Delete(ctx, db, opts)
		requireSmallBatches("delete by index", err)

		loadMixed(t, db, plain, small, large)
		_, err = plain.Query().Delete(ctx, db, opts)
		requireSmallBatches("delete by key", err)
		loadMixed(t, db, plain, small, large)
		requireSmallBatches("drop", plain.Drop(ctx, db, opts))
		require.Empty(t, dump(t, db, "people/"))
	}
	onLargeStore(t, func(t *testing.T, ctx context.Context, c *kvtest.Cluster) {
		test(t, ctx, c.Store(0))
		test(t, ctx, c.Client())
	})
}

func TestAMigrationThatEnlargesRowsHoldsFewOfThem(t *testing.T) {
	onLargeStore(t, func(t *testing.T, ctx context.Context, c *kvtest.Cluster) {
		store := c.Store(0)
		loadMixed(t, store, table.New[int, user]("people"), 8, 0)
		highest := 0
		next := table.New[int, user]("people").Migrate("pad", func(id int, u *user) error {
			highest = max(highest, id)
			u.City = strings.Repeat("x", largeRowBytes)
			return nil
		})
		opts := table.PrepareOptions{Progress: func(_ string, done int) { require.LessOrEqual(t, highest, done+1) }}
		require.NoError(t, table.PrepareWith(ctx, store, opts, next))
		require.Equal(t, 7, highest)
	})
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // A sync.Pool keeps its free buffers through one collection.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestAnIndexQueryHoldsFewLargeRows(t *testing.T) {
	const rows = 16 // A query leaves this many pending.
	onLargeStore(t, func(t *testing.T, ctx context.Context, c *kvtest.Cluster) {
		store := c.Store(0)
		var before, held int
		indexed := table.New[int, user]("people")
		byEmail := table.UniqueIndex(indexed, "email", func(u user) string {
			if before != 0 && u.Email == person(rows-1).Email {
				held = max(held, liveHeap()-before)
			}
			return u.Email
		})
		for _, writer := range []*table.Table[int, user]{indexed, table.New[int, user]("people")} {
			before = 0
			loadMixed(t, store, writer, 0, rows)
			synctest.Wait()
			before = liveHeap()
			require.Len(t, keysOf(t, byEmail.Query().Rows(ctx, store)), rows)
			require.Less(t, held, (rows-3)*largeRowBytes)
		}
	})
}
