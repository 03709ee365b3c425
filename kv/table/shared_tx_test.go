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
			_, err := byEmail.Where(name).CountIn(tx)
			assert.NoError(t, err)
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

// hookedCodec calls a function before it decodes.
type hookedCodec struct {
	table.JSON
	hook func()
}

func (c hookedCodec) Unmarshal(data []byte, pointer any) error {
	c.hook()
	return c.JSON.Unmarshal(data, pointer)
}

// hookedDB calls a function before each request of a transaction's function.
type hookedDB struct {
	kv.DB
	hook func()
}

func (db hookedDB) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	db.hook()
	return db.DB.GetWith(ctx, key, opts)
}

func (db hookedDB) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	db.hook()
	return db.DB.Range(ctx, opts)
}

func (db hookedDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	db.hook()
	return db.DB.Txn(ctx, txn)
}

func (db hookedDB) Grant(ctx context.Context, ttl time.Duration) (kv.LeaseID, error) {
	db.hook()
	return db.DB.Grant(ctx, ttl)
}

func (db hookedDB) ReadStream(ctx context.Context, stream string, opts kv.StreamReadOptions) (kv.StreamPage, error) {
	db.hook()
	return db.DB.ReadStream(ctx, stream, opts)
}

func TestCallbacksMayUseTheTx(t *testing.T) {
	for _, caller := range []string{"index function", "codec", "filter", "wrapper"} {
		t.Run(caller, func(t *testing.T) {
			onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
				var captured atomic.Pointer[kv.Tx]
				var use func(tx *kv.Tx)
				hook := func(from string) {
					if from != caller {
						return
					}
					if tx := captured.Swap(nil); tx != nil { // The hook's own calls don't run it again.
						use(tx)
						captured.Store(tx)
					}
				}
				audit := table.New[int, string]("audit")
				users := table.NewWith[string, user]("users", table.Options{Codec: hookedCodec{hook: func() { hook("codec") }}})
				byEmail := table.UniqueIndex(users, "email", func(u user) string {
					hook("index function")
					return u.Email
				})
				calls := 0
				use = func(tx *kv.Tx) {
					calls++
					tx.Add([]byte("calls"), 1)
					audit.Put(tx, calls, caller)
					_, _ = users.Get(tx, "ann") // The transaction fails unless the row is found or missing.
				}
				require.NoError(t, users.On(db).Put(ctx, "ann", user{Email: "a"}))

				require.NoError(t, kv.Update(ctx, hookedDB{db, func() { hook("wrapper") }}, func(tx *kv.Tx) error {
					calls = 0
					captured.Store(tx)
					defer captured.Store(nil)
					users.Prefetch(tx, "ann", "bob")
					users.PutWith(tx, "bob", user{Email: "b"}, table.PutOptions{TTL: time.Hour})
					tx.Revision()
					for range tx.Messages("events", 0) {
					}
					all := byEmail.Query().Filter(func(string, user) bool {
						hook("filter")
						return true
					})
					require.Equal(t, []string{"ann", "bob"}, keysOf(t, all.RowsIn(tx)))
					users.Delete(tx, "ann")
					return nil
				}))
				require.Positive(t, calls)
				require.Equal(t, fmt.Sprint(calls), dump(t, db, "calls")["calls"])
				require.Len(t, dump(t, db, "audit/row/"), calls)
				require.NoError(t, byEmail.Verify(ctx, db))
			})
		})
	}
}

func TestTheCommitWaitsForAWriteInProgress(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		indexing := make(chan struct{}, 1)
		begun := sync.OnceFunc(func() { close(indexing) })
		byEmail := table.Index(users, "email", func(u user) string {
			begun()
			time.Sleep(time.Second)
			return u.Email
		})
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			go users.Put(tx, "ann", user{Email: "a"})
			<-indexing
			return nil
		}))
		require.Equal(t, []string{"ann"}, keysOf(t, byEmail.Where("a").Rows(ctx, store)))
	})
}

func TestACountSeesAllOfAConcurrentWriteOrNothing(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		const values, rounds = 200, 100
		rows := table.New[int, int]("rows")
		byValue := table.MultiIndex(rows, "value", func(first int) (all []int) {
			for i := range values {
				all = append(all, first+i)
			}
			return all
		})
		require.NoError(t, rows.On(store).Put(ctx, 1, 0))
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			var writer sync.WaitGroup
			defer writer.Wait()
			writer.Go(func() {
				for i := range rounds {
					rows.Put(tx, 1, i%2*values)
					rows.Put(tx, 2, 2*values)
					rows.Delete(tx, 2)
				}
			})
			for range 3 * rounds {
				count, err := byValue.Query().CountIn(tx)
				if err != nil {
					return err
				}
				if count != values && count != 2*values {
					return fmt.Errorf("counted %d entries", count)
				}
			}
			return nil
		}))
	})
}

func TestACountAcceptsARowThatIsWrittenMeanwhile(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		var meanwhile func()
		byEmail := table.Index(users, "email", func(u user) string {
			if write := meanwhile; write != nil {
				meanwhile = nil
				write()
			}
			return u.Email
		})
		require.NoError(t, users.On(store).Put(ctx, "ann", user{Email: "a"}))
		require.NoError(t, users.On(store).Put(ctx, "bob", user{Email: "b"}))
		require.Len(t, keysOf(t, byEmail.Query().Rows(ctx, store)), 2) // Only the first query checks a sample.
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			meanwhile = func() { users.Put(tx, "bob", user{Email: "c"}) }
			count, err := byEmail.Query().CountIn(tx)
			assert.Equal(t, 2, count)
			return err
		}))
	})
}
