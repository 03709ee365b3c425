package table_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func loadedPeople(t *testing.T, db kv.DB, n int) people {
	t.Helper()
	p := newPeople()
	require.NoError(t, table.Prepare(t.Context(), db, p.Table))
	_, err := p.On(db).Load(t.Context(), persons(n), table.BulkOptions{})
	require.NoError(t, err)
	return p
}

func TestDeleteInRemovesWhatTheTransactionSees(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		p := loadedPeople(t, db, 10)
		var inOslo, tagged, none int
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) (err error) {
			p.Delete(tx, 0)
			p.Put(tx, 2, user{Email: "2@x", City: "Bern"})
			p.Put(tx, 3, user{Email: "3@x", City: "Oslo"})
			p.PutWith(tx, 12, person(12), table.PutOptions{TTL: time.Hour})
			inOslo, err = p.byCity.Where("Oslo").Filter(func(id int, _ user) bool { return id != 8 }).DeleteIn(tx)
			require.NoError(t, err)
			tagged, err = p.byTag.Query().Filter(func(id int, _ user) bool { return id > 7 }).DeleteIn(tx)
			require.NoError(t, err)
			none, err = p.Query().From(8).To(20).DeleteIn(tx)
			require.NoError(t, err)
			return p.Create(tx, 20, person(4)) // Its unique value is free again.
		}))
		require.Equal(t, []int{4, 2, 0}, []int{inOslo, tagged, none}, "a row with two values counts once")
		require.Equal(t, []int{1, 2, 5, 7, 20}, keysOf(t, p.Query().Rows(ctx, db)))
		require.Empty(t, dump(t, db, "people/due/"))
		p.verify(t, db)
	})
}

func TestDeleteInConflictsWithAChangeOfTheSelection(t *testing.T) {
	for name, c := range map[string]struct {
		key  int
		city string
		left []int
	}{
		"a row joins":  {key: 9, city: "Oslo", left: []int{1, 3}},
		"a row leaves": {key: 2, city: "Bern", left: []int{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
				p := loadedPeople(t, db, 4)
				change := sync.OnceFunc(func() {
					var other sync.WaitGroup
					other.Go(func() { assert.NoError(t, p.On(db).Put(ctx, c.key, user{Email: "new", City: c.city})) })
					other.Wait()
				})
				require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
					_, err := p.byCity.Where("Oslo").DeleteIn(tx)
					change()
					return err
				}))
				require.Equal(t, c.left, keysOf(t, p.Query().Rows(ctx, db)))
				p.verify(t, db)
			})
		})
	}
}

func TestDeleteInRemovesAnUnreadableRowOnlyByItsKey(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadedPeople(t, store, 5)
		putRaw(t, store, "people/row/00000000000000000001", "\xc1")
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			deleted, err := p.Query().Filter(func(int, user) bool { return true }).DeleteIn(tx)
			require.ErrorAs(t, err, new(*table.DecodeError))
			require.Equal(t, 4, deleted)
			deleted, err = p.Query().DeleteIn(tx)
			require.Equal(t, 1, deleted)
			return err
		}))
		require.Empty(t, dump(t, store, "people/row/"))
		p.verify(t, store)
	})
}

func TestDeleteInRefusesABadQueryAndARead(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		p := loadedPeople(t, store, 2)
		deleteAll := func(q table.Query[int, int, user]) func(*kv.Tx) error {
			return func(tx *kv.Tx) error {
				_, err := q.DeleteIn(tx)
				return err
			}
		}
		require.ErrorAs(t, kv.Update(ctx, store, deleteAll(p.Query().Filter(nil))), new(*kv.InvalidError))
		require.ErrorIs(t, kv.Read(ctx, store, deleteAll(p.Query().From(5))), kv.ErrReadOnly)
		require.Len(t, dump(t, store, "people/row/"), 2)
	})
}

func TestDeleteInDeletesNothingBeyondTheLimitsOfATransaction(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		flags := table.New[int, bool]("flags")
		rows := make([]bool, kvlimit.MaxOps+1)
		_, err := flags.On(store).Load(ctx, slices.All(rows), table.BulkOptions{BatchRows: 4096})
		require.NoError(t, err)
		err = kv.Update(ctx, store, func(tx *kv.Tx) error {
			deleted, err := flags.Query().DeleteIn(tx)
			require.ErrorContains(t, err, "Query.Delete has no limit")
			require.Zero(t, deleted)
			return nil // Even this commits nothing.
		})
		require.ErrorIs(t, err, kv.ErrTooLarge)
		count, err := flags.Query().Count(ctx, store)
		require.NoError(t, err)
		require.Len(t, rows, count)
	})
}
