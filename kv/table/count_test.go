package table_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// rangedItems counts the items that the ranges of a store return.
type rangedItems struct {
	kv.DB
	items int
}

func (r *rangedItems) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	result, err := r.DB.Range(ctx, opts)
	r.items += len(result.Items)
	return result, err
}

func TestACountSubtractsTheExpiredRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ctx := kvtest.New(t, 1), t.Context()
		users := newUsers()
		byCity := table.Index(users, "city", city)
		on := users.On(cluster.Store(0))
		for i := range 100 {
			var opts table.PutOptions
			if i < 30 { // The later ones share a lease, so their deadlines stay when they are replaced or deleted.
				opts.TTL = time.Minute
			} else if i < 35 {
				opts.TTL = time.Hour
			}
			require.NoError(t, on.PutWith(ctx, fmt.Sprintf("%02d", i), user{City: fmt.Sprint(i % 2)}, opts))
		}
		require.NoError(t, on.PutWith(ctx, "28", user{City: "0"}, table.PutOptions{RemoveTTL: true}))
		require.NoError(t, on.Delete(ctx, "29"))

		check := func(store kv.DB, all int) {
			for i, query := range []table.Query[string, string, user]{
				users.Query(), users.Query().From("10"), users.Query().From("05").To("29"), users.Query().To("00"),
				users.Query().From("40"), byCity.Query(), byCity.Where("0"), byCity.Where("1"),
			} {
				want := len(keysOf(t, query.Rows(ctx, store)))
				count, err := query.Count(ctx, store)
				require.NoError(t, err)
				require.Equal(t, want, count, "query %d", i)
				require.NoError(t, txn.Read(ctx, store, func(tx *txn.Tx) (err error) {
					count, err = query.CountIn(tx)
					return err
				}))
				require.Equal(t, want, count, "query %d in a transaction", i)
			}
			watched := &rangedItems{DB: store}
			count, err := users.Query().Count(ctx, watched)
			require.NoError(t, err)
			require.Equal(t, all, count)
			require.Less(t, watched.items, 50, "the rows without a TTL are not read")
		}
		check(cluster.Store(0), 99)
		cluster.Stop(0)
		time.Sleep(time.Minute) // The deadlines pass, but the leases do not.
		cluster.Restart(0)
		check(cluster.Store(cluster.Leader()), 71)
	})
}

func TestACountOmitsMoreExpiredRowsThanItSubtracts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ctx := kvtest.New(t, 1), t.Context()
		users := newUsers()
		on := users.On(cluster.Store(0))
		require.NoError(t, on.Put(ctx, "lasting", user{}))
		for i := range 1100 { // A count subtracts at most 1,024.
			require.NoError(t, on.PutWith(ctx, fmt.Sprint(i), user{}, table.PutOptions{TTL: time.Minute}))
		}
		cluster.Stop(0)
		time.Sleep(time.Minute) // The deadlines pass, but the leases do not.
		cluster.Restart(0)
		count, err := users.Query().Count(ctx, cluster.Store(cluster.Leader()))
		require.NoError(t, err)
		require.Equal(t, 1, count)
	})
}

func TestACountOfRowsWithoutTTLsNeedsNoRightToDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ctx := kvtest.New(t, 1), t.Context()
		users := newUsers()
		require.NoError(t, users.On(cluster.Store(0)).PutWith(ctx, "ann", user{}, table.PutOptions{TTL: time.Hour}))
		require.NoError(t, users.On(cluster.Store(0)).Put(ctx, "bob", user{}))
		db := clientWithRules(t, cluster, "read kv:users/catalog", "read kv:users/row/*")
		query := newUsers().Query().From("b")
		count, err := query.Count(ctx, db)
		require.NoError(t, err)
		require.Equal(t, 1, count)
		require.NoError(t, txn.Read(ctx, db, func(tx *txn.Tx) error { return errOf(query.CountIn(tx)) }))
	})
}

func TestACountInAnUpdateConflictsOnlyWithTheTTLsOfItsOwnRows(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		putWithTTL := func(name, city string) error {
			return users.On(store).PutWith(ctx, name, user{City: city}, table.PutOptions{TTL: time.Hour})
		}
		require.NoError(t, putWithTTL("ann", "Oslo"))
		require.NoError(t, users.On(store).Put(ctx, "bob", user{City: "Oslo"}))
		require.NoError(t, table.Prepare(ctx, store, users))

		attemptsDuringPut := func(name, city string) (attempts int) {
			require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
				count, err := byCity.Where("Oslo").CountIn(tx)
				if err != nil {
					return err
				}
				tx.Put([]byte("count"), fmt.Append(nil, count))
				attempts++
				if attempts > 1 {
					return nil
				}
				other := make(chan error)
				go func() { other <- putWithTTL(name, city) }()
				return <-other
			}))
			return attempts
		}
		require.Equal(t, 1, attemptsDuringPut("cy", "Rome"))
		require.Equal(t, 2, attemptsDuringPut("bob", "Oslo"))
	})
}
