package table_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestAPutSaysWhetherARowKeepsItsTTL(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		ann := user{City: "Oslo"}
		lease, err := db.Grant(ctx, time.Hour)
		require.NoError(t, err)
		putWith := func(opts table.PutOptions) func(*kv.Tx) {
			return func(tx *kv.Tx) { users.PutWith(tx, "ann", ann, opts) }
		}
		put := putWith(table.PutOptions{})
		ignoreRow := func(_ any, err error) error { return err }
		reads := map[string]func(*kv.Tx) error{
			"get":     func(tx *kv.Tx) error { return ignoreRow(users.Get(tx, "ann")) },
			"query":   func(tx *kv.Tx) error { return ignoreRow(users.Query().FirstIn(tx)) },
			"index":   func(tx *kv.Tx) error { return ignoreRow(byCity.Where("Oslo").FirstIn(tx)) },
			"nothing": func(*kv.Tx) error { return nil },
			"count":   func(tx *kv.Tx) error { return ignoreRow(byCity.Where("Oslo").CountIn(tx)) },
			"prefetch": func(tx *kv.Tx) error {
				users.Prefetch(tx, "ann")
				return nil
			},
		}
		erase := func(tx *kv.Tx) { users.Delete(tx, "ann") }
		remove := putWith(table.PutOptions{RemoveTTL: true})
		keep := putWith(table.PutOptions{KeepTTL: true})
		both := putWith(table.PutOptions{KeepTTL: true, RemoveTTL: true})
		for name, c := range map[string]struct {
			writes          []func(*kv.Tx)
			refused, leased bool
		}{
			"Put": {[]func(*kv.Tx){put}, true, true},
			"PutAll": {[]func(*kv.Tx){
				func(tx *kv.Tx) { users.PutAll(tx, maps.All(map[string]user{"ann": ann})) },
			}, true, true},
			"Put after KeepTTL":   {[]func(*kv.Tx){keep, put}, true, true},
			"Put after a new TTL": {[]func(*kv.Tx){putWith(table.PutOptions{TTL: time.Hour}), put}, true, true},
			"KeepTTL":             {[]func(*kv.Tx){keep}, false, true},
			"TTL":                 {[]func(*kv.Tx){putWith(table.PutOptions{TTL: time.Hour})}, false, true},
			"Lease":               {[]func(*kv.Tx){putWith(table.PutOptions{Lease: lease})}, false, true},
			"RemoveTTL":           {[]func(*kv.Tx){remove}, false, false},
			"Put after RemoveTTL": {[]func(*kv.Tx){remove, put}, false, false},
			"Put after Delete":    {[]func(*kv.Tx){erase, put}, false, false},
			"KeepTTL after Put":   {[]func(*kv.Tx){put, keep}, true, true},
			"two options":         {[]func(*kv.Tx){both}, true, true},
		} {
			for how, read := range reads {
				for _, before := range []table.PutOptions{{TTL: time.Hour}, {Lease: lease}} {
					require.NoError(t, users.On(db).PutWith(ctx, "ann", ann, before))
					err := kv.Update(ctx, db, func(tx *kv.Tx) error {
						tx.Fail(read(tx))
						for _, write := range c.writes {
							write(tx)
						}
						return nil
					})
					if c.refused {
						require.ErrorAs(t, err, new(*kv.InvalidError), "%s, %s", how, name)
						require.ErrorContains(t, err, "RemoveTTL")
					} else {
						require.NoError(t, err, "%s, %s", how, name)
					}
					row, err := db.Get(ctx, []byte("users/row/ann"))
					require.NoError(t, err)
					require.Equal(t, c.leased, row.Lease != 0, "%s, %s", how, name)
				}
			}
		}
	})
}

func TestBulkPutsSayWhetherRowsKeepTheirTTLs(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		words := table.New[int, string]("words")
		rows := slices.All([]string{"a", "b", "c"})
		lease, err := db.Grant(ctx, time.Hour)
		require.NoError(t, err)
		leased := func() (leased []bool) {
			page, err := db.Range(ctx, kv.RangeOptions{Prefix: []byte("words/row/")})
			require.NoError(t, err)
			for _, item := range page.Items {
				leased = append(leased, item.Lease != 0)
			}
			return leased
		}
		require.NoError(t, words.On(db).PutWith(ctx, 1, "old", table.PutOptions{Lease: lease}))
		loaded, err := words.On(db).Load(ctx, rows, table.BulkOptions{})
		require.ErrorContains(t, err, "BulkOptions.Put")
		require.Equal(t, 1, loaded)
		require.Equal(t, []bool{false, true}, leased())

		for name, putAll := range map[string]func(table.PutOptions) error{
			"Load": func(opts table.PutOptions) error {
				_, err := words.On(db).Load(ctx, rows, table.BulkOptions{Put: opts})
				return err
			},
			"PutAllWith": func(opts table.PutOptions) error {
				return kv.Update(ctx, db, func(tx *kv.Tx) error {
					words.PutAllWith(tx, rows, opts)
					return nil
				})
			},
		} {
			for opts, want := range map[table.PutOptions][]bool{
				{KeepTTL: true}:   {false, true, false},
				{RemoveTTL: true}: {false, false, false},
				{TTL: time.Hour}:  {true, true, true},
				{Lease: lease}:    {true, true, true},
			} {
				require.NoError(t, putAll(table.PutOptions{RemoveTTL: true}))
				require.NoError(t, words.On(db).PutWith(ctx, 1, "old", table.PutOptions{TTL: time.Hour}))
				require.NoError(t, putAll(opts), name)
				require.Equal(t, want, leased(), "%s, %+v", name, opts)
			}
			require.ErrorContains(t, putAll(table.PutOptions{TTL: time.Hour, KeepTTL: true}), "at most one of", name)
		}
	})
}

func TestAPutReplacesAnExpiredRowWithoutOptions(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		words := table.New[string, string]("words").On(db)
		require.NoError(t, words.PutWith(ctx, "a", "old", table.PutOptions{TTL: time.Hour}))
		due, err := db.Get(ctx, []byte("words/due/a"))
		require.NoError(t, err)
		_, err = db.PutWith(ctx, due.Key, []byte("1"), kv.PutOptions{Lease: due.Lease})
		require.NoError(t, err)
		require.NoError(t, words.Put(ctx, "a", "new"))
		word, err := words.Get(ctx, "a")
		require.NoError(t, err)
		require.Equal(t, "new", word)
	})
}

func TestAPutNoticesALeaseThatIsAttachedBeforeItsCommit(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		words := table.New[string, string]("words")
		require.NoError(t, words.On(db).Put(ctx, "a", "first"))
		lease, err := db.Grant(ctx, time.Hour)
		require.NoError(t, err)
		attach := sync.OnceFunc(func() {
			require.NoError(t, words.On(db).PutWith(ctx, "a", "leased", table.PutOptions{Lease: lease}))
		})
		err = kv.Update(ctx, db, func(tx *kv.Tx) error {
			words.Put(tx, "a", "eternal")
			attach()
			return nil
		})
		require.ErrorContains(t, err, "KeepTTL")
	})
}

func TestPutsWithoutOptionsNeitherReadNorConflict(t *testing.T) {
	onLargeStore(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		db, numbers := &requestCounter{DB: cluster.Client()}, table.New[int, int]("numbers")
		require.NoError(t, numbers.On(db).Put(ctx, 0, 0))
		require.NoError(t, table.Prepare(ctx, db, numbers))
		synctest.Wait()
		db.requests.Store(0)
		var puts sync.WaitGroup
		for i := range 20 {
			puts.Go(func() { assert.NoError(t, numbers.On(db).Put(ctx, 0, i)) })
		}
		puts.Wait()
		require.EqualValues(t, 2*20, db.requests.Load(), "the catalog and the commit")
	})
}

func TestTheCheckOfLeasesTakesNoRoomInATransaction(t *testing.T) {
	onLargeStore(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		db, flags := cluster.Store(0), table.New[string, bool]("flags")
		for _, c := range []struct{ rows, keyBytes int }{{16384, 5}, {900, 4000}} {
			key := func(i int) string { return fmt.Sprintf("%05d", i) + strings.Repeat("x", c.keyBytes-5) }
			putAll := func(tx *kv.Tx) error {
				for i := range c.rows {
					flags.Put(tx, key(i), true)
				}
				return nil
			}
			lease, err := db.Grant(ctx, time.Hour)
			require.NoError(t, err)
			require.NoError(t, flags.On(db).PutWith(ctx, key(c.rows-1), true, table.PutOptions{Lease: lease}))
			require.ErrorContains(t, kv.Update(ctx, db, putAll), "KeepTTL")
			require.NoError(t, db.Revoke(ctx, lease))
			require.NoError(t, kv.Update(ctx, db, putAll))
		}
	})
}
