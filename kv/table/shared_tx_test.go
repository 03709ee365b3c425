package table_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// yieldingDB lets all other goroutines run during each get.
type yieldingDB struct{ kv.DB }

func (db yieldingDB) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	time.Sleep(time.Millisecond)
	return db.DB.GetWith(ctx, key, opts)
}

func TestGoroutinesShareATx(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		const goroutines = 20
		users := newUsers()
		byEmail := table.UniqueIndex(users, "email", email)
		var created atomic.Int32
		work := func(tx *kv.Tx, name string) {
			if err := users.Create(tx, "first", user{Email: "first " + name}); !errors.Is(err, table.ErrExists) {
				created.Add(1)
			}
			users.Put(tx, name, user{Email: name})
			tx.Put([]byte("raw/"+name), nil)
			tx.Append("events", nil)
			for range byEmail.Where(name).RowsIn(tx) {
				for range tx.Range(kv.RangeOptions{Prefix: []byte("raw/"), Limit: 1}) {
					tx.Add([]byte("visits"), 1)
				}
			}
			for range tx.Messages("events", 0) {
				assert.NoError(t, tx.Err())
			}
		}
		require.NoError(t, kv.Update(ctx, yieldingDB{db}, func(tx *kv.Tx) error {
			created.Store(0)
			var all sync.WaitGroup
			for i := range goroutines {
				all.Go(func() { work(tx, fmt.Sprint(i)) })
			}
			all.Wait()
			return nil
		}))
		require.EqualValues(t, 1, created.Load())
		require.Len(t, dump(t, db, "users/row/"), goroutines+1)
		require.Len(t, dump(t, db, "raw/"), goroutines)
		require.Equal(t, fmt.Sprint(goroutines), dump(t, db, "visits")["visits"])
		require.NoError(t, byEmail.Verify(ctx, db))
	})
}

// marshalHook calls a function when it is encoded.
type marshalHook struct {
	Call func() `json:"-"`
}

func (*marshalHook) UnmarshalJSON([]byte) error { return nil }

func (h marshalHook) MarshalJSON() ([]byte, error) {
	if h.Call != nil {
		h.Call()
	}
	return []byte("{}"), nil
}

func TestAMarshalingMethodMayUseTheTx(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		hooks := table.NewWith[int, marshalHook]("hooks", table.Options{Codec: table.JSON{}})
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			value := marshalHook{func() { tx.Put([]byte("encoded"), nil) }}
			hooks.Put(tx, 1, value)
			hooks.PutAll(tx, slices.All([]marshalHook{value}))
			return hooks.Create(tx, 2, value)
		}))
		require.Len(t, dump(t, db, "encoded"), 1)
	})
}
