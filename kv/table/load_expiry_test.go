package table_test

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// everyStep gives row i the deadline first + i × step.
func everyStep(first time.Time, step time.Duration) func(int, user) table.PutOptions {
	return func(id int, _ user) table.PutOptions {
		return table.PutOptions{Deadline: first.Add(time.Duration(id) * step)}
	}
}

// slowGrants delays and counts grants. Those above most fail, unless that is 0.
type slowGrants struct {
	kv.DB
	delay  time.Duration
	most   int64
	grants atomic.Int64
}

func (db *slowGrants) Grant(ctx context.Context, ttl time.Duration) (kv.LeaseID, error) {
	time.Sleep(db.delay)
	if n := db.grants.Add(1); db.most > 0 && n > db.most {
		return 0, kv.ErrQuota
	}
	return db.DB.Grant(ctx, ttl)
}

func TestLoadedRowsExpireAtTheirOwnTimes(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		const rows, step = 40, 100 * time.Millisecond
		p := loadedPeople(t, db, 0)
		first := time.Now().Add(3 * time.Second)
		loaded, err := p.On(db).LoadWith(ctx, persons(rows+2), func(id int, u user) table.PutOptions {
			require.Equal(t, person(id), u)
			switch id {
			case rows:
				return table.PutOptions{TTL: 10 * time.Second}
			case rows + 1:
				return table.PutOptions{}
			}
			return everyStep(first, step)(id, u)
		}, table.BulkOptions{})
		require.NoError(t, err)
		require.Equal(t, rows+2, loaded)
		for id := range rows {
			deadline := first.Add(time.Duration(id) * step)
			time.Sleep(time.Until(deadline) - step/2) // A client's read takes time.
			require.Equal(t, id, keysOf(t, p.Query().Rows(ctx, db))[0], "never early")
			time.Sleep(time.Until(deadline))
			count, err := p.byEmail.Query().Count(ctx, db)
			require.NoError(t, err)
			require.Equal(t, rows+1-id, count)
		}
		time.Sleep(time.Second)
		require.Len(t, dump(t, db, "people/row/"), 2)
		p.verify(t, db)
		time.Sleep(3 * time.Second)
		require.Len(t, dump(t, db, "people/row/"), 1)
		require.Empty(t, dump(t, db, "people/due/"))
	})
}

func TestALoadSharesLeasesAndGrantsThemTogether(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		const rows = 1024
		db := &slowGrants{DB: store, delay: time.Second}
		p := table.New[int, user]("people")
		began := time.Now()
		// The TTLs span one doubling.
		expiry := everyStep(began.Add(rows*time.Minute), time.Minute)
		_, err := p.On(db).LoadWith(ctx, persons(rows), expiry, table.BulkOptions{})
		require.NoError(t, err)
		require.Less(t, time.Since(began), 5*time.Second, "one delay for each of four batches")
		granted := db.grants.Load()
		require.LessOrEqual(t, granted, int64(256))

		_, err = p.On(db).LoadWith(ctx, persons(rows), expiry, table.BulkOptions{})
		require.NoError(t, err)
		require.Equal(t, granted, db.grants.Load(), "a repeated load needs no further lease")

		leases, err := store.Leases(ctx)
		require.NoError(t, err)
		ttls := map[kv.LeaseID]time.Duration{}
		for _, lease := range leases {
			ttls[lease.ID] = lease.TTL
		}
		stored, err := store.Range(ctx, kv.RangeOptions{Prefix: []byte("people/row/")})
		require.NoError(t, err)
		require.Len(t, stored.Items, rows)
		for id, item := range stored.Items {
			ttl := expiry(id, user{}).Deadline.Sub(began)
			require.GreaterOrEqual(t, ttls[item.Lease], ttl-time.Since(began))
			require.LessOrEqual(t, ttls[item.Lease], ttl+ttl/128)
		}
	})
}

func TestALoadInSmallBatchesSharesLeasesToo(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadedPeople(t, store, 0)
		expiry := everyStep(time.Now().Add(100*time.Hour), time.Minute)
		_, err := p.On(store).LoadWith(ctx, persons(200), expiry, table.BulkOptions{BatchRows: 4})
		require.NoError(t, err)
		leases, err := store.Leases(ctx)
		require.NoError(t, err)
		require.Less(t, len(leases), 32, "16 rows have their own, and the others span about six slots")
	})
}

func TestALoadTreatsExistingAndRepeatedRowsLikePuts(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		p := loadedPeople(t, db, 4)
		for _, id := range []int{1, 2} {
			require.NoError(t, p.On(db).PutWith(ctx, id, person(id), table.PutOptions{TTL: 5 * time.Second}))
		}
		soon := table.PutOptions{Deadline: time.Now().Add(2 * time.Second)}
		late := table.PutOptions{Deadline: time.Now().Add(time.Hour)}
		past := table.PutOptions{Deadline: time.Now().Add(-time.Hour)}
		puts := []struct {
			id   int
			opts table.PutOptions
		}{{0, soon}, {1, late}, {3, past}, {4, soon}, {4, late}, {5, late}, {5, soon}, {6, past}, {id: 2}}
		load := func(common table.PutOptions) (int, error) {
			var current table.PutOptions // Options need not be a function of the row.
			rows := func(yield func(int, user) bool) {
				for _, put := range puts {
					current = put.opts
					if !yield(put.id, person(put.id)) {
						return
					}
				}
			}
			own := func(int, user) table.PutOptions { return current }
			return p.On(db).LoadWith(ctx, rows, own, table.BulkOptions{Put: common})
		}
		loaded, err := load(table.PutOptions{})
		require.ErrorContains(t, err, "the row has a TTL or lease")
		require.Equal(t, len(puts)-1, loaded)
		loaded, err = load(table.PutOptions{RemoveTTL: true})
		require.NoError(t, err)
		require.Equal(t, len(puts), loaded)
		require.Len(t, dump(t, db, "people/row/"), 5)
		time.Sleep(6 * time.Second)
		require.Equal(t, []int{1, 2, 4}, keysOf(t, p.Query().Rows(ctx, db)))
		require.Len(t, dump(t, db, "people/row/"), 3)
		p.verify(t, db)
	})
}

func TestADeadlineThatIsNearOrHasPassed(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadedPeople(t, store, 1)
		on := p.On(store)
		now := table.PutOptions{Deadline: time.Now()}
		require.NoError(t, on.PutWith(ctx, 1, person(0), now), "an expired row is no duplicate")
		require.ErrorIs(t, on.CreateWith(ctx, 0, person(0), now), table.ErrExists)

		deadline := time.Now().Add(100*time.Millisecond + time.Nanosecond)
		require.NoError(t, on.CreateWith(ctx, 2, person(2), table.PutOptions{Deadline: deadline}))
		time.Sleep(time.Until(deadline) - time.Nanosecond)
		require.Equal(t, []int{0, 2}, keysOf(t, p.Query().Rows(ctx, store)))
		time.Sleep(time.Microsecond)
		require.Equal(t, []int{0}, keysOf(t, p.Query().Rows(ctx, store)))
		time.Sleep(2 * time.Second)
		require.Len(t, dump(t, store, "people/row/"), 1)
	})
}

func TestALoadStopsAtARowWithBadOptions(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := newPeople()
		for _, c := range []struct {
			bad     table.PutOptions
			problem string
		}{
			{table.PutOptions{Deadline: time.Unix(0, 0)}, "use the zero time.Time for no deadline"},
			{table.PutOptions{Deadline: time.UnixMilli(math.MaxInt64)}, "at most 285 years ahead"},
			{table.PutOptions{Deadline: time.Now().Add(time.Hour), TTL: time.Hour}, "at most one of"},
			{table.PutOptions{TTL: -time.Second}, "found -1s"},
		} {
			loaded, err := p.On(store).LoadWith(ctx, persons(30), func(id int, _ user) table.PutOptions {
				if id == 20 {
					return c.bad
				}
				return table.PutOptions{TTL: 9e9 * time.Second} // No slot has room for the longest TTL.
			}, table.BulkOptions{})
			require.ErrorAs(t, err, new(*kv.InvalidError))
			require.ErrorContains(t, err, c.problem)
			require.ErrorContains(t, err, "row 20")
			require.Equal(t, 20, loaded)
			require.Len(t, dump(t, store, "people/row/"), 20)
		}
	})
}

func TestALoadThatIsRefusedALeaseKeepsNoEmptyOnes(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadedPeople(t, store, 0)
		db := &slowGrants{DB: store, most: 30}
		expiry := everyStep(time.Now().Add(time.Hour), time.Hour)
		opts := table.BulkOptions{BatchRows: 20}
		loaded, err := p.On(db).LoadWith(ctx, persons(60), expiry, opts)
		require.ErrorIs(t, err, kv.ErrQuota)
		require.Equal(t, 20, loaded)
		leases, err := store.Leases(ctx)
		require.NoError(t, err)
		require.Len(t, slices.DeleteFunc(leases, func(l kv.LeaseStatus) bool { return l.TTL < time.Minute }), 20)

		db.most = 0
		loaded, err = p.On(db).LoadWith(ctx, persons(60), expiry, opts)
		require.NoError(t, err)
		require.Equal(t, 60, loaded)
		require.Len(t, dump(t, store, "people/due/"), 60)
		p.verify(t, store)
	})
}

func TestABatchThatOutlastsALeaseProlongsNoOther(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadedPeople(t, store, 0)
		stalled := &interposed{store, "people/row/", func() error {
			time.Sleep(3 * time.Second)
			return nil
		}}
		began := time.Now()
		expiry := everyStep(began.Add(6*time.Second), -250*time.Millisecond)
		_, err := p.On(stalled).LoadWith(ctx, persons(20), expiry, table.BulkOptions{})
		require.NoError(t, err)
		require.Contains(t, keysOf(t, p.Query().Rows(ctx, store)), 0)
		time.Sleep(time.Until(began.Add(7 * time.Second)))
		require.Empty(t, dump(t, store, "people/row/"))
	})
}

func TestALoadReplacesLeasesThatWereLost(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadedPeople(t, store, 0)
		expiry := everyStep(time.Now().Add(time.Hour), time.Second)
		for range 2 {
			_, err := p.On(store).LoadWith(ctx, persons(40), expiry, table.BulkOptions{})
			require.NoError(t, err)
			rows := slices.Sorted(maps.Keys(dump(t, store, "people/row/")))
			require.Len(t, rows, 40)
			last, err := store.Get(ctx, []byte(rows[39]))
			require.NoError(t, err)
			require.NoError(t, store.Revoke(ctx, last.Lease))
		}
	})
}

func TestALoadWithDeadlinesSurvivesAChangeOfLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := kvtest.New(t, 3)
		remote := cluster.Client()
		p := loadedPeople(t, remote, 0)
		db := &interposed{remote, "people/row/00000000000000000030", func() error {
			cluster.Stop(cluster.Leader())
			return nil
		}}
		first := time.Now().Add(20 * time.Second)
		opts := table.BulkOptions{BatchRows: 20}
		loaded, err := p.On(db).LoadWith(ctx, persons(60), everyStep(first, time.Second), opts)
		require.NoError(t, err)
		require.Equal(t, 60, loaded)
		time.Sleep(time.Until(first.Add(30*time.Second)) - time.Second/2)
		require.Len(t, keysOf(t, p.Query().Rows(ctx, remote)), 30)
		p.verify(t, remote)
	})
}
