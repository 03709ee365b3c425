package table_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

const rowsToBuild = 1500

// buildSlowly runs the build of another process, which takes a second for 100 rows, and returns what kills that.
func buildSlowly(t *testing.T, db kv.DB) (kill func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		opts := table.BuildOptions{BatchRows: 100, Progress: func(int) { time.Sleep(time.Second) }}
		_ = startBuild("builder", table.Options{}).byEmail.BuildWith(ctx, db, opts)
	}()
	time.Sleep(1500 * time.Millisecond)
	return func() { cancel(); <-done }
}

// startBystander returns a process whose first use does not join a build, because its own Build has failed.
func startBystander(t *testing.T, db kv.DB) *process {
	p := startBuild("inserter", table.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, p.byEmail.Build(ctx, db))
	return p
}

func lastPerson(t *testing.T, db kv.DB) user {
	row, err := plainPeople().Query().Reverse().First(t.Context(), db)
	require.NoError(t, err)
	return row.Value
}

func TestAnInsertWaitsForABuildThatAdvances(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		loadPeople(t, db, rowsToBuild)
		defer buildSlowly(t, db)()
		p := startBystander(t, db)

		short, cancel := context.WithTimeout(ctx, 4*time.Second)
		defer cancel()
		err := p.On(db).Create(short, -1, user{Email: "new"})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "waiting for the build of the unique index email")

		require.ErrorIs(t, p.On(db).Create(ctx, -1, lastPerson(t, db)), table.ErrDuplicate)
		require.Less(t, p.calls.Load(), int64(300), "it reads only the last batch")
		var created atomic.Int32
		concurrently(4, func(i int) {
			if err := p.On(db).Create(ctx, -1-i, user{Email: "new"}); err == nil {
				created.Add(1)
			} else {
				assert.ErrorIs(t, err, table.ErrDuplicate)
			}
		})
		require.EqualValues(t, 1, created.Load())
		require.NoError(t, p.byEmail.Verify(ctx, db))
	})
}

func TestTheFirstInsertsBeginTheBuildAndWaitForIt(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		loadPeople(t, store, rowsToBuild)
		p := startBuild("inserter", table.Options{})
		concurrently(8, func(i int) { assert.NoError(t, p.On(store).Create(ctx, -1-i, user{Email: fmt.Sprint(i)})) })
		require.Less(t, p.calls.Load(), int64(4*rowsToBuild))
		require.NoError(t, p.byEmail.Verify(ctx, store))
	})
}

func TestABuildThatHasStoppedBlocksNoInsert(t *testing.T) {
	// insert returns how long a duplicate took to be refused.
	insert := func(t *testing.T, db kv.DB, p *process, timeout time.Duration) time.Duration {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		began := time.Now()
		require.ErrorIs(t, p.On(db).Create(ctx, -1, lastPerson(t, db)), table.ErrDuplicate)
		return time.Since(began).Truncate(100 * time.Millisecond)
	}
	t.Run("killed", func(t *testing.T) {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			loadPeople(t, store, rowsToBuild)
			buildSlowly(t, store)()
			p := startBystander(t, store)
			require.Equal(t, 500*time.Millisecond, insert(t, store, p, time.Second))
			require.Equal(t, 2500*time.Millisecond, insert(t, store, p, time.Hour))
			require.Zero(t, insert(t, store, p, time.Hour))
			require.NoError(t, p.On(store).Create(ctx, -1, user{Email: "new"}))
		})
	})
	t.Run("at a bad row", func(t *testing.T) {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			loadPeople(t, store, rowsToBuild)
			for i := range 2 {
				require.NoError(t, plainPeople().On(store).Put(ctx, 300+i, user{Email: "same"}))
			}
			require.ErrorIs(t, table.Prepare(ctx, store, startBuild("builder", table.Options{})), table.ErrDuplicate)
			require.Zero(t, insert(t, store, startBuild("inserter", table.Options{}), time.Hour))
		})
	})
	t.Run("dropped", func(t *testing.T) {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			loadPeople(t, store, rowsToBuild)
			buildSlowly(t, store)()
			require.NoError(t, plainPeople().DropIndex(ctx, store, "email"))
			require.Zero(t, insert(t, store, startBuild("inserter", table.Options{}), time.Hour))
		})
	})
}

func TestTheFunctionsOfAPreparationMayInsert(t *testing.T) {
	for _, inserter := range []string{"migration", "index"} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			loadPeople(t, store, rowsToBuild)
			rows := plainPeople()
			var inserted atomic.Bool
			insertIn := func(function string) {
				if function == inserter && !inserted.Swap(true) {
					assert.NoError(t, rows.On(store).Create(ctx, 2*rowsToBuild, user{Email: "new"}))
				}
			}
			rows.Migrate("insert", func(int, *user) error { insertIn("migration"); return nil })
			byEmail := table.UniqueIndex(rows, "email", func(u user) string { insertIn("index"); return u.Email })
			requireCount(t, store, rowsToBuild+1, byEmail.Query())
		})
	}
}
