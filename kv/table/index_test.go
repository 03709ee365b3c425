package table_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// fill puts rows u00, u01 and so on, as a program without indexes.
func fill(t *testing.T, db kv.DB, rows int) {
	t.Helper()
	users := newUsers()
	require.NoError(t, kv.Update(t.Context(), db, func(tx *kv.Tx) error {
		for i := range rows {
			users.Put(tx, fmt.Sprintf("u%02d", i), user{Email: fmt.Sprint(i, "@x"), City: "Oslo"})
		}
		return nil
	}))
}

// interposed calls before, once, ahead of the first transaction that writes a key with prefix.
type interposed struct {
	kv.DB
	prefix string
	before func() error
}

func (db *interposed) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	for _, op := range txn.Success {
		if before := db.before; before != nil && !txn.ReadOnly() && strings.HasPrefix(string(op.Key), db.prefix) {
			db.before = nil
			if err := before(); err != nil {
				return kv.TxnResult{}, err
			}
		}
	}
	return db.DB.Txn(ctx, txn)
}

func TestUniqueIndex(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		table.UniqueIndex(users, "email", email)
		byTag := table.UniqueMultiIndex(users, "tag", tags)
		on := users.On(db)
		require.NoError(t, on.Put(ctx, "ann", user{Email: "a", Tags: []string{"x", "y"}}))
		require.NoError(t, on.Put(ctx, "ann", user{Email: "a", Tags: []string{"y", "z", "z"}}))
		require.NoError(t, on.Put(ctx, "bob", user{Email: "ab", Tags: []string{"x"}}))
		require.Equal(t, []string{"bob", "ann", "ann"}, keysOf(t, byTag.Query().Rows(ctx, db)))

		var duplicate *table.DuplicateError
		require.ErrorAs(t, on.Put(ctx, "bob", user{Email: "a"}), &duplicate)
		want := table.DuplicateError{Table: "users", Index: "email", Value: "a", Key: "bob", Other: "ann"}
		require.Equal(t, want, *duplicate)
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			require.ErrorIs(t, users.Create(tx, "cy", user{Email: "c", Tags: []string{"z"}}), table.ErrDuplicate)
			users.Delete(tx, "ann")
			return users.Create(tx, "dee", user{Email: "a"})
		}))
		require.Equal(t, []string{"bob", "dee"}, keysOf(t, byCity.Query().Rows(ctx, db)))

		racing := &interposed{db, "users/row/", func() error { return on.Put(ctx, "eve", user{Email: "e"}) }}
		require.ErrorIs(t, users.On(racing).Put(ctx, "fay", user{Email: "e"}), table.ErrDuplicate)
	})
}

func TestIndexSeesTheRowAsItIsStored(t *testing.T) {
	type secret struct {
		Hidden string `msgpack:"-"`
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		secrets := table.New[string, secret]("secrets")
		index := table.Index(secrets, "hidden", func(s secret) string { return s.Hidden })
		require.NoError(t, secrets.On(store).Put(ctx, "a", secret{"x"}))
		require.NoError(t, index.Verify(ctx, store))
	})
}

func TestRollingDeploymentOfAnIndex(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		fill(t, db, 3)
		old, updated := newUsers(), newUsers()
		byCity := table.Index(updated, "city", city)
		count := func() error { _, err := byCity.Query().Count(ctx, db); return err }
		require.NoError(t, count())
		require.NoError(t, old.DropIndex(ctx, db, "city"))
		require.NoError(t, updated.On(db).Put(ctx, "new", user{}))
		require.NoError(t, old.On(db).Put(ctx, "old", user{}))
		require.ErrorIs(t, count(), table.ErrNotBuilt)

		// The build runs while a write of the old program is in flight.
		racing := &interposed{db, "users/row/", func() error { return byCity.Build(ctx, db) }}
		require.NoError(t, old.On(racing).Put(ctx, "late", user{City: "Bern"}))
		require.Equal(t, []string{"late"}, keysOf(t, byCity.Where("Bern").Rows(ctx, db)))
		require.NoError(t, old.On(db).Delete(ctx, "u00"))
		require.NoError(t, byCity.Verify(ctx, db))

		require.NoError(t, old.DropIndex(ctx, db, "city"))
		require.NoError(t, old.DropIndex(ctx, db, "city"))
		require.ErrorIs(t, old.DropIndex(ctx, db, "misspelled"), kv.ErrNotFound)
		require.NoError(t, old.On(db).Put(ctx, "late", user{}))
		require.NoError(t, updated.On(db).Put(ctx, "new", user{City: "Rome"}))
		require.ErrorIs(t, count(), table.ErrNotBuilt)
		require.Empty(t, dump(t, db, "users/index/"))
	})
}

func TestBuildResumes(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 10)
		users := newUsers()
		byCity := table.Index(users, "city", city)
		var reported []int
		first, crash := context.WithCancel(ctx)
		opts := table.BuildOptions{BatchRows: 4, Progress: func(rows int) {
			reported = append(reported, rows)
			crash()
		}}
		require.ErrorIs(t, byCity.BuildWith(first, store, opts), context.Canceled)
		_, err := byCity.Query().First(ctx, refuseWrite(store, "users/index/", errors.ErrUnsupported))
		require.ErrorIs(t, err, table.ErrNotBuilt)

		// Rows change in the part that the build has passed, and in the batch that it is about to
		// commit.
		racing := &interposed{store, "users/index/", func() error {
			on := users.On(store)
			return errors.Join(on.Put(ctx, "u00", user{City: "Rome"}), on.Put(ctx, "u05", user{City: "Rome"}),
				on.Put(ctx, "a", user{City: "Rome"}))
		}}
		require.NoError(t, byCity.BuildWith(ctx, racing, opts))
		require.Equal(t, []int{4, 8, 10}, reported)
		require.Equal(t, []string{"a", "u00", "u05"}, keysOf(t, byCity.Where("Rome").Rows(ctx, store)))
		require.NoError(t, byCity.Verify(ctx, store))
	})
}

func TestConcurrentBuilds(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 30)
		errs := make([]error, 3)
		var replicas sync.WaitGroup
		for i := range errs {
			replicas.Go(func() {
				byEmail := table.UniqueIndex(newUsers(), "email", email)
				err := byEmail.BuildWith(ctx, store, table.BuildOptions{BatchRows: 4})
				errs[i] = errors.Join(err, byEmail.Verify(ctx, store))
			})
		}
		replicas.Wait()
		require.NoError(t, errors.Join(errs...))
	})
}

func TestBuildStopsAtRowsThatItCannotIndex(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 5)
		users, long := newUsers(), strings.Repeat("z", 4080)
		on := users.On(store)
		require.NoError(t, on.Put(ctx, "v", user{Email: "3@x"}))
		putRaw(t, store, "users/row/w", "text")
		require.NoError(t, on.Put(ctx, long, user{}))
		byEmail := table.UniqueIndex(users, "email", email)

		require.ErrorContains(t, byEmail.Build(ctx, store), `rows "v" and "u03" both have "3@x"`)
		require.NoError(t, on.Put(ctx, "v", user{Email: "v@x"}))
		require.ErrorContains(t, byEmail.Build(ctx, store), `cannot decode "users/row/w"`)
		require.NoError(t, on.Delete(ctx, "w"))
		require.ErrorIs(t, byEmail.Build(ctx, store), kv.ErrTooLarge)
		require.NoError(t, on.Delete(ctx, long))
		require.NoError(t, byEmail.Build(ctx, store))
		require.NoError(t, byEmail.Verify(ctx, store))
	})
}

func TestBuildSplitsBatchesThatAreTooLarge(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 4)
		wide := table.MultiIndex(newUsers(), "wide", func(user) (values []string) {
			for i := range 20 {
				values = append(values, fmt.Sprintf("%03000d", i))
			}
			return values
		})
		batches := 0
		require.NoError(t, wide.BuildWith(ctx, store, table.BuildOptions{Progress: func(int) { batches++ }}))
		require.Greater(t, batches, 1)
		require.NoError(t, wide.Verify(ctx, store))
	})
}

func TestDropDuringABuildAndInterruptedDrop(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 5)
		users := newUsers()
		byCity := table.Index(users, "city", city)
		racing := &interposed{store, "users/index/", func() error { return users.DropIndex(ctx, store, "city") }}
		require.ErrorIs(t, byCity.Build(ctx, racing), table.ErrNotBuilt)
		require.Empty(t, dump(t, store, "users/index/"))

		putRaw(t, store, "users/index/city/1/value/Oslo gone", "") // what an interrupted drop leaves
		require.NoError(t, byCity.Build(ctx, store))
		require.Empty(t, dump(t, store, "users/index/city/1/"))
		require.NoError(t, byCity.Verify(ctx, store))
	})
}

func TestChangedIndexIsDetectedAndRebuilt(t *testing.T) {
	type moved struct {
		_    struct{} `table:"removed=Email,removed=City,removed=Tags"`
		Town string
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 3)
		require.NoError(t, table.Index(newUsers(), "city", city).Build(ctx, store))

		unique := newUsers()
		err := table.UniqueIndex(unique, "city", city).Build(ctx, store)
		require.ErrorIs(t, err, table.ErrIndexMismatch)
		require.ErrorContains(t, err, "Rebuild would break")
		require.ErrorIs(t, unique.On(store).Put(ctx, "a", user{}), table.ErrIndexMismatch)
		_, err = table.Index(newUsers(), "city", func(user) int { return 0 }).Query().Count(ctx, store)
		require.ErrorContains(t, err, "(int) here and (string) in the store")

		users := table.New[string, moved]("users")
		byCity := table.Index(users, "city", func(m moved) string { return m.Town })
		_, err = byCity.Where("Oslo").First(ctx, store)
		require.ErrorIs(t, err, table.ErrIndexMismatch)
		require.ErrorIs(t, byCity.Verify(ctx, store), table.ErrIndexMismatch)
		require.NoError(t, users.On(store).Put(ctx, "u00", moved{Town: "Rome"}))
		require.NoError(t, users.On(store).Delete(ctx, "u01"))
		const entries = "users/index/city/1/value/"
		require.Equal(t, map[string]string{entries + "Oslo u02": ""},
			dump(t, store, entries), "writes remove the entries of the old function, and add none")
		require.NoError(t, byCity.Rebuild(ctx, store))
		require.NoError(t, byCity.Verify(ctx, store))

		_, err = store.Delete(ctx, []byte("users/row/u00"))
		require.NoError(t, err)
		_, err = byCity.Where("Rome").First(ctx, store)
		require.ErrorIs(t, err, table.ErrIndexMismatch)
		require.ErrorContains(t, byCity.Verify(ctx, store), "expected 1 entries, found 2")
	})
}

// compacting compacts the store before the first read of a range at a fixed revision.
type compacting struct {
	*kv.Store
	done bool
}

func (db *compacting) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	if opts.Revision != 0 && !db.done {
		db.done = true
		revision, err := db.Put(ctx, []byte("other"), nil)
		if err := errors.Join(err, db.Compact(ctx, revision)); err != nil {
			return kv.RangeResult{}, err
		}
	}
	return db.Store.Range(ctx, opts)
}

func TestBuildContinuesAfterACompaction(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 3)
		byCity, db := table.Index(newUsers(), "city", city), &compacting{Store: store}
		require.NoError(t, byCity.Build(ctx, db))
		require.True(t, db.done)
		require.NoError(t, byCity.Verify(ctx, store))
	})
}

func TestRebuildBuildsAnIndexThatTheStoreHasNeverHad(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 3)
		byCity := table.Index(newUsers(), "city", city)
		require.NoError(t, byCity.Rebuild(ctx, store))
		require.NoError(t, byCity.Verify(ctx, store))
	})
}

func TestADropBetweenTwoWritersAdmitsNoDuplicate(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 3)
		users := newUsers()
		require.NoError(t, table.UniqueIndex(users, "email", email).Build(ctx, store))
		require.NoError(t, users.DropIndex(ctx, store, "email"))
		for _, left := range []string{"build", "scan"} { // An interrupted drop leaves keys on both sides of the guard.
			putRaw(t, store, "users/index/email/1/"+left, "")
		}
		racing := &interposed{store, "users/row/", func() error {
			require.NoError(t, users.On(store).Put(ctx, "eve", user{Email: "e"}))
			return users.DropIndex(ctx, store, "email")
		}}
		requireDuplicate(t, users.On(racing).Put(ctx, "fay", user{Email: "e"}), "eve", "fay")
		require.Equal(t, map[string]string{"users/index/email/1/guard": ""}, dump(t, store, "users/index/"))
	})
}
