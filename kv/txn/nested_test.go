package txn_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func addOne(ctx context.Context, db model.DB, key string) error {
	return txn.Update(ctx, db, func(tx *txn.Tx) error {
		tx.Add(b(key), 1)
		return nil
	})
}

// readAndWrite reads the key "a" and the prefix "r", and writes "out".
func readAndWrite(tx *txn.Tx) {
	_, _ = tx.Get(b("a"))
	for range tx.Range(model.RangeOptions{Prefix: b("r")}) {
	}
	tx.Put(b("out"), nil)
}

// uncomparableDB panics if it is compared with ==.
type uncomparableDB struct {
	model.DB
	_ []int
}

func TestAConflictWithANestedUpdateIsNotRetried(t *testing.T) {
	withStore(t, []string{"a", "r1"}, func(f fixture) {
		check := func(key, value, message string, nested func(*txn.Tx) error) {
			f.Helper()
			attempts, err := f.update(func(tx *txn.Tx, _ int) error {
				readAndWrite(tx)
				return nested(tx)
			})
			require.ErrorContains(f, err, message)
			require.ErrorContains(f, err, strconv.Quote(key))
			require.Equal(f, 1, attempts)
			require.Equal(f, value, f.value(key))
			require.Equal(f, "missing", f.value("out"))
		}
		const committed = "the nested write was committed"
		check("a", "0", "refused", func(tx *txn.Tx) error { return addOne(tx.Context(), f.db, "a") })
		check("a", "1", committed, func(*txn.Tx) error { return addOne(f.ctx, f.db, "a") })
		check("a", "2", committed, func(tx *txn.Tx) error {
			return addOne(tx.Context(), uncomparableDB{DB: f.db}, "a")
		})
		onGoroutine := func(tx *txn.Tx) error {
			done := make(chan error)
			go func() { done <- addOne(tx.Context(), f.db, "a") }()
			return <-done
		}
		check("a", "3", committed, onGoroutine)
		check("a", "4", committed, func(*txn.Tx) error { return txn.Update(f.ctx, f.db, onGoroutine) })
		check("r2", "1", committed, func(*txn.Tx) error { return addOne(f.ctx, f.db, "r2") })
		check("r1", "missing", committed, func(*txn.Tx) error {
			return txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
				tx.DeletePrefix(b("r1"))
				return nil
			})
		})
	})
}

func TestHarmlessNestingSurvivesAnUnrelatedConflict(t *testing.T) {
	withStore(t, []string{"a"}, func(f fixture) {
		other := kvtest.New(f.T, 1).Store(0)
		for name, nested := range map[string]func(*txn.Tx) error{
			"other key":   func(tx *txn.Tx) error { return addOne(tx.Context(), f.db, "b") },
			"other store": func(tx *txn.Tx) error { return addOne(tx.Context(), other, "a") },
			"maintenance": func(tx *txn.Tx) error { return addOne(txscope.Maintenance(tx.Context()), f.db, "a") },
			"metadata and a missing key": func(tx *txn.Tx) error {
				return txn.Update(tx.Context(), f.db, func(tx *txn.Tx) error {
					tx.Internal().Metadata = [][]byte{b("a")}
					tx.Add(b("a"), 1)
					tx.Delete(b("r9"))
					return nil
				})
			},
			"concurrent": func(*txn.Tx) error {
				done := make(chan error)
				go func() { done <- addOne(f.ctx, f.db, "a") }()
				return <-done
			},
		} {
			attempts, err := f.update(func(tx *txn.Tx, attempt int) error {
				readAndWrite(tx)
				tx.OnCommit(func(model.Revision) { assert.NoError(f, addOne(tx.Context(), f.db, "a")) })
				if attempt > 1 {
					return nil
				}
				defer f.do(model.Add(b("a"), 1), model.Add(b("r1"), 1))
				return nested(tx)
			})
			require.NoError(f, err, name)
			require.Equal(f, 2, attempts, name)
		}
		onlyReads := func(tx *txn.Tx) error {
			_, _ = tx.Get(b("a"))
			return addOne(tx.Context(), f.db, "a")
		}
		require.NoError(f, txn.Read(f.ctx, f.db, onlyReads))
		require.NoError(f, txn.Update(f.ctx, f.db, onlyReads))
	})
}

func TestConcurrentUpdatesEachFindTheirOwnNestedOne(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		var descend func(depth int, key string) error
		descend = func(depth int, key string) error {
			if depth == 0 {
				return addOne(f.ctx, f.db, key)
			}
			return descend(depth-1, key)
		}
		var callers sync.WaitGroup
		for i := range 40 {
			callers.Go(func() {
				key := strconv.Itoa(i)
				attempts, err := f.update(func(tx *txn.Tx, _ int) error {
					_, _ = tx.Get(b(key))
					tx.Put(b("out"), nil)
					time.Sleep(time.Second)
					return descend(10*i, key)
				})
				assert.ErrorContains(f, err, strconv.Quote(key))
				assert.Equal(f, 1, attempts)
			})
		}
		callers.Wait()
	})
}

func TestAConflictWithTheFunctionsOwnPlainWriteIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f := fixture{t, ctx, cluster.Store(0)}
		for _, db := range []model.DB{f.db, cluster.Host(0).DB("kv"), cluster.Client()} {
			lease, err := db.Grant(ctx, time.Hour)
			require.NoError(t, err)
			for name, write := range map[string]func(ctx context.Context, key []byte) (any, error){
				"put": func(ctx context.Context, key []byte) (any, error) { return db.Put(ctx, key, b("1")) },
				"lease": func(ctx context.Context, key []byte) (any, error) {
					return db.PutWith(ctx, key, b("1"), model.PutOptions{Lease: lease})
				},
				"swap": func(ctx context.Context, key []byte) (any, error) {
					item, _ := db.Get(ctx, key)
					return db.CompareAndSwap(ctx, key, item.ModRevision, b("1"))
				},
				"add": func(ctx context.Context, key []byte) (any, error) {
					never := model.If(model.Version(key).Greater(1 << 30))
					return db.Txn(ctx, model.Do(model.Nested(never.Else(model.Add(key, 1)))))
				},
			} {
				f.do(model.Put(b("a"), b("0")))
				attempts, err := f.update(func(tx *txn.Tx, _ int) error {
					readAndWrite(tx)
					_, err := write(tx.Context(), b("a"))
					return err
				})
				require.ErrorContains(t, err, "write through the enclosing Tx", name)
				require.Equal(t, 1, attempts, name)
				require.Equal(t, "1", f.value("a"), name)

				attempts, err = f.update(func(tx *txn.Tx, attempt int) error {
					readAndWrite(tx)
					if attempt == 1 {
						defer f.do(model.Add(b("a"), 1))
					}
					_, err := write(tx.Context(), b("other"))
					return err
				})
				require.NoError(t, err, "%s: a write to another key is harmless", name)
				require.Equal(t, 2, attempts, name)
			}
		}
	})
}
