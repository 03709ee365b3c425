package txn_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// longTrip is a round trip beside which the 10 ms of a node's tick don't count.
const longTrip = 60 * time.Millisecond

// opaqueDB hides which kind of store it wraps, if it is used through a pointer.
type opaqueDB struct{ model.DB }

// roundTrips returns how many an Update takes.
func roundTrips(t *testing.T, db model.DB, fn func(*txn.Tx)) int {
	time.Sleep(2 * longTrip)
	began := time.Now()
	require.NoError(t, txn.Update(t.Context(), db, func(tx *txn.Tx) error {
		fn(tx)
		return nil
	}))
	return int((time.Since(began) + longTrip*3/4) / longTrip)
}

func TestRoundTripsOfAnUpdate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: longTrip / 2})
		one := func(tx *txn.Tx) { tx.Put(accountKey(0), fmt.Append(nil, balanceOf(tx, 0)+1)) }
		five := func(tx *txn.Tx) {
			tx.Prefetch(accountKey(0), accountKey(1), accountKey(2), accountKey(3), accountKey(4))
			for i := range 5 {
				tx.Put(accountKey(i), fmt.Append(nil, balanceOf(tx, i)+1))
			}
		}
		for db, want := range map[model.DB]int{c.Store(0): 1, c.Store(1): 2, c.Client(): 3, &opaqueDB{c.Client()}: 3} {
			roundTrips(t, db, one) // It opens the session.
			assert.Equal(t, want, roundTrips(t, db, one), "%T, one read", db)
			assert.Equal(t, want, roundTrips(t, db, five), "%T, five reads", db)
			time.Sleep(5 * time.Second)
			assert.Equal(t, want, roundTrips(t, db, one), "%T, after a pause", db)
		}
	})
}

func TestRoundTripsOfATable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: longTrip / 2})
		numbers := table.New[int, int]("numbers")
		byHundred := table.Index(numbers, "hundred", func(n int) int { return n / 100 })
		table.Index(numbers, "parity", func(n int) int { return n % 2 })
		table.UniqueIndex(numbers, "value", func(n int) int { return n })
		next := 0
		put := func(tx *txn.Tx) {
			rows := map[int]int{}
			for n := range 100 {
				rows[next+n] = next + n
			}
			numbers.PutAll(tx, maps.All(rows))
			tx.OnCommit(func(model.Revision) { next += 100 })
		}
		remote := c.Client()
		for db, want := range map[model.DB]int{c.Store(0): 1, c.Store(1): 2, remote: 4} {
			roundTrips(t, db, put) // It opens the session, and checks the table's declaration.
			assert.Equal(t, want, roundTrips(t, db, put), "%T", db)
		}
		scan := func(tx *txn.Tx) error {
			assert.Len(t, maps.Collect(byHundred.Where(1).RowsIn(tx)), 100)
			return nil
		}
		require.NoError(t, txn.Read(t.Context(), remote, scan))
		began := time.Now()
		require.NoError(t, txn.Read(t.Context(), remote, scan))
		assert.Equal(t, 6*longTrip, time.Since(began).Round(longTrip))
		require.NoError(t, errorOf(numbers.On(remote).Get(t.Context(), 0))) // It checks the encoding.
		assert.Equal(t, 4, roundTrips(t, remote, func(tx *txn.Tx) {
			numbers.Prefetch(tx, 0, 1, 2, 3, 4)
			for n := range 5 {
				assert.NoError(t, errorOf(numbers.Get(tx, n)))
				numbers.Delete(tx, n)
			}
		}))

		unrelated := func(db model.DB) error { return errorOf(db.Put(t.Context(), b("other"), nil)) }
		defer repeatWrites(t, 0, unrelated, c.Store(0))()
		assert.LessOrEqual(t, roundTrips(t, remote, put), 10, "on a busy store")
		for _, rows := range []map[int]int{{-1: -1, -2: 50}, {-1: -1, -2: -1}} {
			assert.ErrorIs(t, txn.Update(t.Context(), remote, func(tx *txn.Tx) error {
				numbers.PutAll(tx, maps.All(rows))
				return nil
			}), table.ErrDuplicate)
		}
	})
}

func TestPrefetchChangesNoResult(t *testing.T) {
	withStore(t, []string{"changed", "deleted", "same"}, func(f fixture) {
		db := &opaqueDB{f.db}
		keys := [][]byte{b("changed"), b("deleted"), b("same"), b("created"), nil}
		require.NoError(f, txn.Read(f.ctx, db, func(tx *txn.Tx) error {
			tx.Revision()
			f.do(model.Put(b("changed"), b("1")), model.Delete(b("deleted")), model.Put(b("created"), nil))
			tx.Prefetch(keys...)
			for _, key := range keys[:3] {
				item, _ := tx.Get(key)
				assert.Equal(f, "0", string(item.Value), "%s", key)
			}
			assert.ErrorIs(f, errorOf(tx.Get(b("created"))), model.ErrNotFound)
			return nil
		}))
		for read, want := range map[string]int{"same": 1, "changed": 2} {
			attempts := 0
			require.NoError(f, txn.Update(f.ctx, db, func(tx *txn.Tx) error {
				attempts++
				tx.Prefetch(keys...)
				if attempts == 1 {
					f.do(model.Put(b("changed"), nil))
				}
				tx.Put(b("result"), nil)
				return errorOf(tx.Get(b(read)))
			}))
			assert.Equal(f, want, attempts, read)
		}
	})
}

// laggingDB serves local reads at an old revision, or refuses them if that is 0.
type laggingDB struct {
	model.DB
	at model.Revision
}

func (db laggingDB) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	if opts.Level == model.Local {
		if db.at == 0 {
			return model.GetResult{}, errRefused
		}
		opts.Revision = db.at
	}
	return db.DB.GetWith(ctx, key, opts)
}

func TestNoOutcomeRestsOnAnOutdatedReplica(t *testing.T) {
	withStore(t, []string{"k"}, func(f fixture) {
		current := f.do(model.Put(b("k"), b("1")))
		for name, onOldValue := range map[string]func(*txn.Tx) error{
			"write":     func(tx *txn.Tx) error { tx.Put(b("wrong"), nil); return nil },
			"no write":  func(*txn.Tx) error { return nil },
			"error":     func(*txn.Tx) error { return errRefused },
			"panic":     func(*txn.Tx) error { panic("outdated") },
			"bad key":   func(tx *txn.Tx) error { tx.Put(nil, nil); return nil },
			"too large": func(tx *txn.Tx) error { tx.Put(b("wrong"), make([]byte, 5<<20)); return nil },
			"condition": func(tx *txn.Tx) error { tx.Require(model.Version(b("k")).Equals(1)); return nil },
			"revision":  func(tx *txn.Tx) error { tx.Revision(); panic(tx.Err()) },
		} {
			var seen []string
			require.NoError(f, txn.Update(f.ctx, laggingDB{f.db, 1}, func(tx *txn.Tx) error {
				item, _ := tx.Get(b("k"))
				seen = append(seen, string(item.Value))
				if item.ModRevision < current {
					return onOldValue(tx)
				}
				return nil
			}), name)
			assert.Equal(f, []string{"0", "1"}, seen, name)
		}
		assert.Equal(f, "missing", f.value("wrong"))
		for at := range current {
			require.NoError(f, txn.Update(f.ctx, laggingDB{f.db, at}, func(tx *txn.Tx) error {
				_, _ = tx.Get(b("unchanged"))
				assert.Equal(f, current, tx.Revision())
				return nil
			}))
		}
	})
}

func TestAnOutdatedReplicaHidesNoDuplicate(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		plain := table.New[int, int]("numbers")
		indexed := table.New[int, int]("numbers")
		table.UniqueIndex(indexed, "value", func(n int) int { return n })
		require.NoError(f, indexed.On(f.db).Put(f.ctx, 1, 1))
		require.NoError(f, plain.On(f.db).Put(f.ctx, 2, 2))
		behind := laggingDB{f.db, f.do()}
		require.NoError(f, plain.On(f.db).Put(f.ctx, 3, 3))
		require.ErrorIs(f, indexed.On(behind).Put(f.ctx, 4, 3), table.ErrDuplicate)
	})
}
