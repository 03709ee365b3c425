package table_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// process is one start of a build that has a unique index on email addresses.
type process struct {
	*table.Table[int, user]
	byEmail *table.Secondary[string, int, user]
	// calls counts the calls of the index function.
	calls atomic.Int64
}

// startBuild declares the table as a build does. The function of those whose name begins with "lower" ignores case.
func startBuild(build string, opts table.Options) *process {
	p := &process{Table: table.NewWith[int, user]("people", opts)}
	table.SetBuild(p.Table, build)
	p.byEmail = table.UniqueIndex(p.Table, "email", p.emailFor(build))
	return p
}

//go:noinline
func (p *process) emailFor(build string) func(user) string {
	return func(u user) string {
		p.calls.Add(1)
		if strings.HasPrefix(build, "lower") {
			return lowerEmail(u)
		}
		return u.Email
	}
}

// loadWithCapital stores rows, of which one has the address "Ann@x".
func loadWithCapital(t *testing.T, db kv.DB, rows, capital int) {
	p := startBuild("first", table.Options{})
	_, err := p.On(db).Load(t.Context(), persons(rows), table.BulkOptions{})
	require.NoError(t, err)
	require.NoError(t, p.On(db).Put(t.Context(), capital, user{Email: "Ann@x"}))
}

func (p *process) requireMismatch(t *testing.T, db kv.DB) {
	t.Helper()
	_, err := p.byEmail.Where("ann@x").First(t.Context(), db)
	require.ErrorIs(t, err, table.ErrIndexMismatch)
	require.ErrorContains(t, err, "Rebuild would break")
	_, err = p.byEmail.Where("ann@x").At(kv.Local).First(t.Context(), db)
	require.ErrorIs(t, err, table.ErrIndexMismatch)
	require.ErrorIs(t, p.On(db).Create(t.Context(), -1, user{Email: "ann@x"}), table.ErrDuplicate)
	require.ErrorIs(t, table.Prepare(t.Context(), db, p), table.ErrIndexMismatch)
}

func TestAChangedFunctionIsNoticedInAnyRow(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		for i, capital := range []int{0, 999, 1000, 1099} {
			if i%2 == 0 {
				createLegacy(t, db, "people")
			}
			loadWithCapital(t, db, 1100, capital)
			startBuild("lower", table.Options{}).requireMismatch(t, db)
			require.NoError(t, startBuild("first", table.Options{}).Drop(ctx, db, table.BulkOptions{}))
			require.Empty(t, dump(t, db, "people/"))
		}
	})
}

func TestEachBuildComparesAnIndexOnce(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		const rows, remembered = 300, 16
		loadWithCapital(t, store, rows, 150)
		compared := func(build int) int64 {
			p := startBuild(fmt.Sprint(build), table.Options{})
			require.NoError(t, table.Prepare(ctx, store, p))
			return p.calls.Load()
		}
		for build := range remembered + 1 {
			require.EqualValues(t, rows, compared(build))
			require.Zero(t, compared(build))
		}
		const key = "people/index/email/1/compared"
		var builds []any
		require.NoError(t, json.Unmarshal([]byte(dump(t, store, key)[key]), &builds))
		require.Len(t, builds, remembered)
		require.Zero(t, compared(1))
		require.EqualValues(t, rows, compared(0), "the oldest build is forgotten")

		_, err := store.Put(ctx, []byte(key), []byte("damaged"))
		require.NoError(t, err)
		require.EqualValues(t, rows, compared(0))
		require.Zero(t, compared(0))
	})
}

func TestTheWritesOfAChangedFunctionHideNoRowFromTheRightOne(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		fill(t, db, 3)
		right := table.Index(newUsers(), "city", city)
		requireCount(t, db, 3, right.Where("Oslo"))

		users := newUsers()
		changed := table.Index(users, "city", lowerCity)
		const written = 20 // A query tries to index so many pending rows.
		for i := range written {
			require.NoError(t, users.On(db).Put(ctx, fmt.Sprint("new", i), user{City: "Oslo"}))
		}
		_, err := changed.Query().Count(ctx, db)
		require.ErrorIs(t, err, table.ErrIndexMismatch)
		requireCount(t, db, 3+written, right.Where("Oslo"))
		require.NoError(t, right.Verify(ctx, db))
	})
}

func TestARebuildMakesEveryBuildCompareAgain(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		loadWithCapital(t, store, 300, 150)
		require.NoError(t, table.Prepare(ctx, store, startBuild("first", table.Options{})))
		lower := startBuild("lower", table.Options{})
		lower.requireMismatch(t, store)
		require.NoError(t, startBuild("lower", table.Options{}).byEmail.Rebuild(ctx, store))
		requireCount(t, store, 1, lower.byEmail.Where("ann@x"))
		require.ErrorIs(t, table.Prepare(ctx, store, startBuild("first", table.Options{})), table.ErrIndexMismatch)
	})
}

func TestDuplicatesAndUnreadableRowsAreNoMismatch(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		loadWithCapital(t, store, 300, 150)
		require.NoError(t, table.New[int, user]("people").On(store).Put(ctx, 151, user{Email: "Ann@x"}))
		row, err := store.Range(ctx, kv.RangeOptions{Prefix: []byte("people/row/"), Limit: 1})
		require.NoError(t, err)
		_, err = store.Put(ctx, row.Items[0].Key, []byte{0xc1})
		require.NoError(t, err)
		require.NoError(t, table.Prepare(ctx, store, startBuild("rollback", table.Options{})))
	})
}

// slowRanges takes a second for each read of rows.
type slowRanges struct{ kv.DB }

func (db *slowRanges) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	if strings.HasPrefix(string(opts.From), "people/row/") && !opts.CountOnly {
		time.Sleep(time.Second)
	}
	return db.DB.Range(ctx, opts)
}

func TestALargeTableIsComparedInTheBackground(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		const awaited = 10_000
		loadWithCapital(t, store, awaited+1500, awaited+1200)
		slow := &slowRanges{store}
		lower := startBuild("lower", table.Options{})
		requireCount(t, slow, 0, lower.byEmail.Where("nobody"))
		require.EqualValues(t, awaited, lower.calls.Load())
		time.Sleep(time.Minute)
		_, err := lower.byEmail.Where("nobody").Count(ctx, slow)
		require.ErrorIs(t, err, table.ErrIndexMismatch)

		restarted := startBuild("lower", table.Options{})
		require.ErrorIs(t, table.Prepare(ctx, store, restarted), table.ErrIndexMismatch)
		require.EqualValues(t, 1500, restarted.calls.Load(), "it resumes")

		var reported []int
		opts := table.PrepareOptions{Progress: func(_ string, rows int) { reported = append(reported, rows) }}
		require.NoError(t, table.PrepareWith(ctx, store, opts, startBuild("same", table.Options{})))
		require.Len(t, reported, 12)
		require.Equal(t, awaited+1500, reported[11])

		skipping := startBuild("lower, too", table.Options{SkipFullComparison: true})
		require.NoError(t, table.Prepare(ctx, store, skipping))
		requireCount(t, store, 0, skipping.byEmail.Where("nobody"))
		time.Sleep(time.Minute)
		require.EqualValues(t, awaited, skipping.calls.Load())
	})
}

func TestAReaderComparesWithoutTheRightToWriteOrAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ctx := kvtest.New(t, 3), t.Context()
		loadWithCapital(t, cluster.Store(0), 1100, 500)
		reader := clientWithRules(t, cluster, "read kv:people/*")
		requireCount(t, reader, 1, startBuild("same", table.Options{}).byEmail.Where("Ann@x"))
		_, err := startBuild("lower", table.Options{}).byEmail.Where("ann@x").Count(ctx, reader)
		require.ErrorIs(t, err, table.ErrIndexMismatch)

		cluster.Stop(1)
		cluster.Stop(2)
		time.Sleep(time.Minute)
		requireCount(t, cluster.Store(0), 1, startBuild("same", table.Options{}).byEmail.Where("Ann@x").At(kv.Local))
		_, err = startBuild("lower", table.Options{}).byEmail.Where("ann@x").At(kv.Local).Count(ctx, cluster.Store(0))
		require.ErrorIs(t, err, table.ErrIndexMismatch)
	})
}
