package txn_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

var errRefused = errors.New("refused by the function")

func b(s string) []byte { return []byte(s) }

func errorOf[T any](_ T, err error) error { return err }

// fixture is an embedded store in virtual time.
type fixture struct {
	*testing.T
	ctx context.Context
	db  interface {
		model.DB
		Compact(context.Context, model.Revision) error
		Leases(context.Context) ([]model.LeaseStatus, error)
	}
}

// withStore runs a test on a store in which each of keys has the value "0".
func withStore(t *testing.T, keys []string, test func(f fixture)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f := fixture{t, ctx, kvtest.New(t, 1).Store(0)}
		for _, key := range keys {
			f.do(model.Put(b(key), b("0")))
		}
		test(f)
	})
}

func (f fixture) do(ops ...model.Op) model.Revision {
	r, err := f.db.Txn(f.ctx, model.Do(ops...))
	require.NoError(f, err)
	return r.Revision
}

// value returns the stored value of key, or "missing".
func (f fixture) value(key string) string {
	item, err := f.db.Get(f.ctx, b(key))
	if errors.Is(err, model.ErrNotFound) {
		return "missing"
	}
	require.NoError(f, err)
	return string(item.Value)
}

// update runs fn in an Update with the number of the attempt, from 1, and returns the last number.
func (f fixture) update(fn func(tx *txn.Tx, attempt int) error) (attempts int, err error) {
	err = txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
		attempts++
		return fn(tx, attempts)
	})
	return attempts, err
}

func TestWhatConflicts(t *testing.T) {
	get := func(key string) func(*txn.Tx) { return func(tx *txn.Tx) { _, _ = tx.Get(b(key)) } }
	// take reads n items of a range, or all if n is 0.
	take := func(opts model.RangeOptions, n int) func(*txn.Tx) {
		return func(tx *txn.Tx) {
			left := n
			for range tx.Range(opts) {
				if left--; left == 0 {
					break
				}
			}
		}
	}
	all, back := model.RangeOptions{Prefix: b("r")}, model.RangeOptions{Prefix: b("r"), Reverse: true}
	count := func(tx *txn.Tx) { _, _ = tx.Count(all) }
	put := func(key string) []model.Op { return []model.Op{model.Put(b(key), b("1"))} }
	remove := func(key string) []model.Op { return []model.Op{model.Delete(b(key))} }
	for _, c := range []struct {
		name     string
		use      func(*txn.Tx)
		change   []model.Op
		conflict bool
	}{
		{"get, update", get("r2"), put("r2"), true},
		{"get, delete", get("r2"), remove("r2"), true},
		{"get, create", get("r3"), put("r3"), true},
		{"get, other key", get("r2"), put("r4"), false},
		{"range, update", take(all, 0), put("r4"), true},
		{"range, insert at the end", take(all, 0), put("r9"), true},
		{"range, delete", take(all, 0), remove("r4"), true},
		{"range, insert and delete", take(all, 0), append(put("r3"), remove("r4")...), true},
		{"range, outside", take(all, 0), put("s"), false},
		{"empty range, insert", take(model.RangeOptions{Prefix: b("q")}, 0), put("q"), true},
		{"break, last key", take(all, 2), put("r4"), true},
		{"break, insert before", take(all, 2), put("r1"), true},
		{"break, insert after", take(all, 2), put("r4\x00"), false},
		{"limit, delete after", take(model.RangeOptions{Prefix: b("r"), Limit: 2}, 0), remove("r6"), false},
		{"reverse break, last key", take(back, 2), remove("r4"), true},
		{"reverse break, insert before", take(back, 2), put("r9"), true},
		{"reverse break, insert after", take(back, 2), put("r3"), false},
		{"count, insert", count, put("r3"), true},
		{"count, delete", count, remove("r4"), true},
		{"count, update", count, put("r4"), false},
		{"put and get", func(tx *txn.Tx) { tx.Put(b("r2"), nil); get("r2")(tx) }, put("r2"), false},
		{"delete range", func(tx *txn.Tx) { tx.DeletePrefix(b("r")) }, put("r3"), false},
		{"get and delete range", func(tx *txn.Tx) { get("r2")(tx); tx.DeletePrefix(b("r")) }, put("r2"), true},
		{"add", func(tx *txn.Tx) { tx.Add(b("r2"), 1) }, put("r2"), false},
		{"add and get", func(tx *txn.Tx) { tx.Add(b("r2"), 1); get("r2")(tx) }, put("r2"), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			withStore(t, []string{"r2", "r4", "r6"}, func(f fixture) {
				attempts, err := f.update(func(tx *txn.Tx, attempt int) error {
					if c.use(tx); attempt == 1 {
						f.do(c.change...)
					}
					tx.Put(b("attempt"), b(strconv.Itoa(attempt)))
					return nil
				})
				require.NoError(f, err)
				require.Equal(f, c.conflict, attempts == 2)
				require.Equal(f, strconv.Itoa(attempts), f.value("attempt"))
			})
		})
	}
}

func TestReadsSeeOneRevision(t *testing.T) {
	for _, keys := range [][]string{nil, {"a"}} {
		withStore(t, keys, func(f fixture) {
			require.NoError(f, txn.Read(f.ctx, f.db, func(tx *txn.Tx) error {
				require.EqualValues(f, len(keys), tx.Revision())
				f.do(model.Put(b("b"), nil))
				require.ErrorIs(f, errorOf(tx.Get(b("b"))), model.ErrNotFound)
				count, err := tx.Count(model.RangeOptions{})
				require.Equal(f, len(keys), count)
				return err
			}))
		})
	}
}

func TestCompactionIsARetryWhateverTheFunctionReturns(t *testing.T) {
	for _, run := range []func(context.Context, model.DB, func(*txn.Tx) error) error{txn.Update, txn.Read} {
		withStore(t, []string{"a", "b"}, func(f fixture) {
			attempts := 0
			require.NoError(f, run(f.ctx, f.db, func(tx *txn.Tx) error {
				require.NoError(f, errorOf(tx.Get(b("a"))))
				if attempts++; attempts == 1 {
					require.NoError(f, f.db.Compact(f.ctx, f.do(model.Put(b("c"), nil))))
				}
				if _, err := tx.Get(b("b")); err != nil {
					return errRefused
				}
				return nil
			}))
			require.Equal(f, 2, attempts)
		})
	}
}

func TestAFailureWritesNothing(t *testing.T) {
	many := func(n int, do func(key []byte)) {
		for i := range n {
			do(fmt.Appendf(nil, "k%06d", i))
		}
	}
	for name, c := range map[string]struct {
		fn   func(*txn.Tx)
		want error
	}{
		"Fail":            {func(tx *txn.Tx) { tx.Fail(errRefused); tx.Fail(nil); tx.Put(nil, nil) }, errRefused},
		"Fail, compacted": {func(tx *txn.Tx) { tx.Fail(model.ErrCompacted) }, model.ErrCompacted},
		"long key":        {func(tx *txn.Tx) { tx.Delete(make([]byte, kvlimit.MaxKeyBytes+1)) }, model.ErrTooLarge},
		"large value": {func(tx *txn.Tx) { tx.Put(b("k"), make([]byte, kvlimit.MaxEntryBytes)) },
			model.ErrTooLarge},
		"many writes": {func(tx *txn.Tx) { many(kvlimit.MaxOps, tx.Delete) }, model.ErrTooLarge},
		"many reads": {func(tx *txn.Tx) { many(kvlimit.MaxOps+1, func(k []byte) { _, _ = tx.Get(k) }) },
			model.ErrTooLarge},
		"other revision": {func(tx *txn.Tx) { _, _ = tx.Count(model.RangeOptions{Revision: 1}) }, model.ErrUnsupported},
		"missing lease":  {func(tx *txn.Tx) { tx.PutWith(b("k"), nil, model.PutOptions{Lease: 1}) }, model.ErrLeaseNotFound},
		"stored text":    {func(tx *txn.Tx) { tx.Add(b("text"), 1) }, model.ErrBadCounter},
		"own text":       {func(tx *txn.Tx) { tx.Put(b("k"), b("x")); tx.Add(b("k"), 1) }, model.ErrBadCounter},
		"overflow":       {func(tx *txn.Tx) { tx.Add(b("k"), math.MaxInt64); tx.Add(b("k"), 1) }, model.ErrBadCounter},
		"condition":      {func(tx *txn.Tx) { tx.Require(model.Version(b("text")).Equals(0)) }, txn.ErrConditionFailed},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, nil, func(f fixture) {
				f.do(model.Put(b("text"), b("x")))
				attempts, err := f.update(func(tx *txn.Tx, _ int) error {
					tx.Put(b("written"), nil)
					tx.OnCommit(func(model.Revision) { f.Error("OnCommit was called") })
					c.fn(tx)
					return nil
				})
				require.ErrorIs(f, err, c.want)
				require.Equal(f, 1, attempts)
				require.Equal(f, "missing", f.value("written"))
			})
		})
	}
}

func TestAnErrorOrPanicWritesNothingAndEndsTheTx(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		var leaked *txn.Tx
		require.Equal(f, errRefused, txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
			tx.Put(b("k"), nil)
			return errRefused
		}))
		require.PanicsWithValue(f, "bug", func() {
			_ = txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
				leaked = tx
				tx.Put(b("k"), nil)
				panic("bug")
			})
		})
		require.Equal(f, "missing", f.value("k"))
		require.ErrorIs(f, errorOf(leaked.Get(b("k"))), txn.ErrDone)
		require.ErrorIs(f, errorOf(leaked.Count(model.RangeOptions{})), txn.ErrDone)
		require.ErrorIs(f, errorOf(leaked.Grant(time.Second)), txn.ErrDone)
		require.PanicsWithValue(f, txn.ErrDone, func() { leaked.Put(b("k"), nil) })
	})
}

func TestReadRefusesWritesAndHasNoLimit(t *testing.T) {
	withStore(t, []string{"a"}, func(f fixture) {
		require.ErrorIs(f, txn.Read(f.ctx, f.db, func(tx *txn.Tx) error {
			for i := range kvlimit.MaxOps + 1 {
				require.Equal(f, model.ErrNotFound, errorOf(tx.Get(fmt.Appendf(nil, "k%06d", i))))
			}
			tx.Delete(b("a"))
			return errRefused
		}), txn.ErrReadOnly)
	})
}

func TestLargeDeltasAddUp(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		f.do(model.Add(b("k"), -math.MaxInt64))
		require.NoError(f, txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
			tx.Add(b("k"), math.MaxInt64)
			tx.Add(b("k"), 7)
			return nil
		}))
		require.Equal(f, "7", f.value("k"))
	})
}

func TestRequire(t *testing.T) {
	withStore(t, []string{"fence", "a"}, func(f fixture) {
		attempts, err := f.update(func(tx *txn.Tx, attempt int) error {
			item, err := tx.Get(b("a"))
			tx.Require(model.Value(b("a")).Equals(item.Value))
			if tx.Put(b("b"), item.Value); attempt == 1 {
				f.do(model.Put(b("a"), b("1")))
			}
			return err
		})
		require.NoError(f, err, "a condition from an outdated read is a conflict")
		require.Equal(f, 2, attempts)

		fenced := func(tx *txn.Tx) error { tx.Require(model.Version(b("fence")).Equals(1)); return nil }
		require.NoError(f, txn.Read(f.ctx, f.db, fenced))
		f.do(model.Delete(b("fence")))
		require.ErrorIs(f, txn.Read(f.ctx, f.db, fenced), txn.ErrConditionFailed)
		require.ErrorIs(f, txn.Update(f.ctx, f.db, fenced), txn.ErrConditionFailed)
	})
}

func TestAnUpdateWithoutWritesSeesOneStateInItsReadsAndConditions(t *testing.T) {
	withStore(t, []string{"x"}, func(f fixture) {
		var x model.Item
		attempts, err := f.update(func(tx *txn.Tx, attempt int) (err error) {
			if x, err = tx.Get(b("x")); attempt == 1 {
				f.do(model.Put(b("x"), b("new")), model.Put(b("y"), b("new")))
			}
			tx.Require(model.Value(b("y")).Equals(b("new")))
			return err
		})
		require.NoError(f, err)
		require.Equal(f, "new", string(x.Value))
		require.Equal(f, 2, attempts)
	})
}

func TestRetriesEndWithTheContext(t *testing.T) {
	withStore(t, []string{"a"}, func(f fixture) {
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		err := txn.Update(ctx, f.db, func(tx *txn.Tx) error {
			item, err := tx.Get(b("a"))
			f.do(model.Put(b("a"), nil))
			time.Sleep(30 * time.Millisecond)
			tx.Put(b("b"), item.Value)
			return err
		})
		require.ErrorIs(f, err, context.DeadlineExceeded)
		require.Equal(f, "missing", f.value("b"))
	})
}

func TestContendingCallersAllFinish(t *testing.T) {
	withStore(t, []string{"n"}, func(f fixture) {
		var callers sync.WaitGroup
		for range 64 {
			callers.Go(func() {
				assert.NoError(f, txn.Update(f.ctx, f.db, func(tx *txn.Tx) error {
					item, err := tx.Get(b("n"))
					time.Sleep(time.Millisecond)
					n, _ := strconv.Atoi(string(item.Value))
					tx.Put(b("n"), b(strconv.Itoa(n+1)))
					return err
				}))
			})
		}
		callers.Wait()
		require.Equal(f, "64", f.value("n"))
	})
}

// granted returns the leases with a TTL of an hour.
func (f fixture) granted() (ids []model.LeaseID) {
	leases, err := f.db.Leases(f.ctx)
	require.NoError(f, err)
	for _, l := range leases {
		if l.TTL == time.Hour {
			ids = append(ids, l.ID)
		}
	}
	return ids
}

func TestOnlyTheLeasesOfTheCommitRemain(t *testing.T) {
	withStore(t, []string{"a"}, func(f fixture) {
		var id model.LeaseID
		var committed []model.Revision
		attempts, err := f.update(func(tx *txn.Tx, attempt int) (err error) {
			tx.OnCommit(func(r model.Revision) { committed = append(committed, r) })
			_, _ = tx.Get(b("a"))
			id, err = tx.Grant(time.Hour)
			tx.PutWith(b("k"), nil, model.PutOptions{Lease: id})
			switch attempt {
			case 1: // A conflict, which leaves a spare lease.
				other, _ := tx.Grant(time.Hour)
				require.NotEqual(f, id, other)
				f.do(model.Put(b("a"), nil))
			case 2: // The lease ends before the commit.
				require.Len(f, f.granted(), 2)
				require.NoError(f, f.db.Revoke(f.ctx, id))
			}
			return err
		})
		require.NoError(f, err)
		require.Equal(f, 3, attempts)
		require.Equal(f, []model.Revision{3}, committed)
		require.Equal(f, []model.LeaseID{id}, f.granted())

		_, err = f.update(func(tx *txn.Tx, _ int) error {
			tx.Revoke(id)
			_, _ = tx.Grant(time.Hour)
			return errRefused
		})
		require.ErrorIs(f, err, errRefused)
		require.Equal(f, []model.LeaseID{id}, f.granted())
		require.NoError(f, txn.Update(f.ctx, f.db, func(tx *txn.Tx) error { tx.Revoke(id); return nil }))
		require.Equal(f, "missing", f.value("k"))
	})
}
