package table_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func lowerEmail(u user) string { return strings.ToLower(u.Email) }

func requireDuplicate(t *testing.T, err error, keys ...any) {
	t.Helper()
	var duplicate *table.DuplicateError
	require.ErrorAs(t, err, &duplicate)
	require.ElementsMatch(t, keys, []any{duplicate.Key, duplicate.Other})
}

func TestAnOlderVersionKeepsTheFieldsThatItLacks(t *testing.T) {
	type older struct{ City string }
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			v1 := table.NewWith[string, older]("users", table.Options{Codec: codec})
			v2 := table.NewWith[string, user]("users", table.Options{Codec: codec}).On(store)
			emails := map[string]string{"get": "e", "loop": "e", "migrated": "e", "replaced": "e", "deleted": ""}
			for key := range emails {
				require.NoError(t, v2.Put(ctx, key, user{Email: "e"}))
			}
			require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
				_, err1 := v1.Get(tx, "get")
				_, err2 := v1.Query().From("loop").FirstIn(tx)
				_, err3 := v1.Get(tx, "deleted")
				v1.Delete(tx, "deleted")
				for _, key := range []string{"get", "get", "loop", "replaced", "deleted"} {
					v1.Put(tx, key, older{"Rome"})
				}
				return errors.Join(err1, err2, err3)
			}))
			v1.Migrate("move", func(_ string, u *older) error {
				u.City = "Bern"
				return nil
			})
			require.NoError(t, table.Prepare(ctx, store, v1))
			for key, email := range emails {
				got, err := v2.Get(ctx, key)
				require.NoError(t, err)
				require.Equal(t, user{Email: email, City: "Bern"}, got, key)
			}
		})
	}
}

func TestAnIncompatibleDeclarationGetsAnError(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		// The JSON text 5 is also the MessagePack number 53.
		right := table.NewWith[string, int]("n", table.Options{Codec: table.JSON{}})
		wrong := table.New[string, int]("n")
		_, err := wrong.On(db).Get(ctx, "a")
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.NoError(t, right.On(db).Put(ctx, "a", 5))

		refused := func(_ any, err error) { require.ErrorIs(t, err, table.ErrEncodingMismatch) }
		refused(wrong.On(db).Get(ctx, "a"))
		refused(wrong.Query().First(ctx, db))
		refused(wrong.Query().Count(ctx, db))
		refused(wrong.Mirror(ctx, db).Get(ctx, "a"))
		for batch, err := range wrong.Watch(ctx, db, table.WatchOptions{Initial: true}) {
			refused(batch, err)
		}
		refused(nil, wrong.On(db).Put(ctx, "b", 1))
		refused(nil, table.Prepare(ctx, db, wrong))
		refused(table.NewWith[int, int]("n", table.Options{Codec: table.JSON{}}).On(db).Get(ctx, 1))
		refused(nil, table.NewWith[string, user]("n", table.Options{Codec: table.JSON{}}).On(db).Put(ctx, "b", user{}))

		require.NoError(t, right.On(db).Delete(ctx, "a"))
		require.NoError(t, wrong.On(db).Put(ctx, "b", 1), "an empty table can be declared anew")
	})
}

func TestQueriesIncludeTheWritesOfAVersionWithoutTheIndex(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		v1 := newUsers().On(db)
		v2 := newUsers()
		byCity := table.Index(v2, "city", city)
		for _, key := range []string{"b", "d", "moved"} {
			require.NoError(t, v2.On(db).Put(ctx, key, user{City: "Oslo"}))
		}
		for _, key := range []string{"a", "c", "e", "gone"} {
			require.NoError(t, v1.Put(ctx, key, user{City: "Oslo"}))
		}
		require.NoError(t, v1.Put(ctx, "moved", user{City: "Rome"}))
		require.NoError(t, v1.Delete(ctx, "gone"))
		require.Contains(t, dump(t, db, "users/")["users/catalog"], `"building"`, "released programs must not query it")

		oslo := byCity.Where("Oslo")
		require.Equal(t, []string{"e", "d", "c", "b", "a"}, keysOf(t, oslo.Reverse().Rows(ctx, db)))
		_, next, err := oslo.Page(ctx, db, 2)
		require.NoError(t, err)
		require.NoError(t, kv.Read(ctx, db, func(tx *kv.Tx) error {
			require.Equal(t, []string{"c", "d", "e"}, keysOf(t, oslo.After(next).RowsIn(tx)))
			return nil
		}))
		require.NoError(t, byCity.Verify(ctx, db))

		fill(t, db, 300)
		var count int
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) (err error) {
			count, err = oslo.CountIn(tx)
			return err
		}))
		require.Equal(t, 305, count)
		require.Empty(t, dump(t, db, "users/index/city/1/new/"), "the query has caught up")
		require.NoError(t, table.Prepare(ctx, db, v2))
		require.Contains(t, dump(t, db, "users/")["users/catalog"], `"ready"`)
	})
}

func TestAWriterMarksItsRowsInAnIndexThatRelease03HasRecorded(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		putRaw(t, store, "users/catalog",
			`{"format":1,"indexes":{"city":{"state":"ready","generation":1,"type":"string"}}}`)
		require.NoError(t, newUsers().On(store).Put(ctx, "ann", user{City: "Oslo"}))
		byCity := table.Index(newUsers(), "city", city)
		require.Equal(t, []string{"ann"}, keysOf(t, byCity.Where("Oslo").Rows(ctx, store)))
		require.NoError(t, byCity.Verify(ctx, store))
	})
}

func TestAUniqueIndexIsEnforcedBeforeItIsBuilt(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 5)
		users := newUsers()
		byEmail := table.UniqueIndex(users, "email", email)
		on := users.On(store)
		require.NoError(t, on.Put(ctx, "ann", user{Email: "a"}))
		synctest.Wait()
		require.NoError(t, users.DropIndex(ctx, store, "email")) // The put has led to a build.
		requireDuplicate(t, on.Put(ctx, "bob", user{Email: "4@x"}), "bob", "u04")
		racing := &interposed{store, "users/row/", func() error { return on.Put(ctx, "eve", user{Email: "e"}) }}
		requireDuplicate(t, users.On(racing).Put(ctx, "fay", user{Email: "e"}), "eve", "fay")

		first, crash := context.WithCancel(ctx)
		opts := table.BuildOptions{BatchRows: 3, Progress: func(int) { crash() }}
		require.ErrorIs(t, byEmail.BuildWith(first, store, opts), context.Canceled)
		requireDuplicate(t, on.Put(ctx, "bob", user{Email: "1@x"}), "bob", "u01")
	})
}

func TestADuplicateOfAnOlderVersionIsReported(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		v1 := newUsers().On(store)
		v2 := newUsers()
		byEmail := table.UniqueIndex(v2, "email", email)
		require.NoError(t, table.Prepare(ctx, store, v2))
		require.NoError(t, v1.Put(ctx, "ann", user{Email: "a"}))
		requireDuplicate(t, v2.On(store).Put(ctx, "cy", user{Email: "a"}), "ann", "cy")

		require.NoError(t, v1.Put(ctx, "bob", user{Email: "a"}))
		for range 2 {
			_, err := byEmail.Where("a").First(ctx, store)
			requireDuplicate(t, err, "ann", "bob")
			requireDuplicate(t, byEmail.Verify(ctx, store), "ann", "bob")
			requireDuplicate(t, byEmail.Build(ctx, store), "ann", "bob")
			require.NoError(t, table.Prepare(ctx, store, v2), "the version can start again")
			require.NoError(t, v2.On(store).Put(ctx, "bob", user{Email: "a", City: "Rome"}), "it adds no duplicate")
		}
		require.NoError(t, v2.On(store).Put(ctx, "bob", user{Email: "b"}))
		require.NoError(t, table.Prepare(ctx, store, v2))
		require.NoError(t, byEmail.Verify(ctx, store))
	})
}

func TestVersionsOfAnIndexServeSideBySide(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		v1 := newUsers()
		exact := table.Index(v1, "email", email)
		v2 := newUsers()
		lower := table.UniqueIndex(v2, "email", lowerEmail).Version(2)
		require.NoError(t, v1.On(store).Put(ctx, "ann", user{Email: "a"}))
		require.NoError(t, table.Prepare(ctx, store, v2))
		require.NoError(t, v2.On(store).Put(ctx, "bob", user{Email: "B"}))
		require.NoError(t, v1.On(store).Put(ctx, "cy", user{Email: "C"}))
		require.Equal(t, []string{"bob", "cy", "ann"}, keysOf(t, exact.Query().Rows(ctx, store)))
		require.Equal(t, []string{"ann", "bob", "cy"}, keysOf(t, lower.Query().Rows(ctx, store)))

		require.NoError(t, table.PrepareWith(ctx, store, table.PrepareOptions{DropUndeclared: true}, v2))
		require.Empty(t, dump(t, store, "users/index/email/"))
		require.NoError(t, table.Prepare(ctx, store, v1))
		require.NoError(t, errors.Join(exact.Verify(ctx, store), lower.Verify(ctx, store)))
		require.NoError(t, v1.DropIndex(ctx, store, "email"))
		require.Empty(t, dump(t, store, "users/index/"))
	})
}

func TestAChangedFunctionIsReportedAndAFailedRebuildChangesNothing(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		v1 := newUsers()
		table.UniqueIndex(v1, "email", email)
		require.NoError(t, v1.On(store).Put(ctx, "ann", user{Email: "Ab"}))
		require.NoError(t, v1.On(store).Put(ctx, "bob", user{Email: "aB"}))
		before := dump(t, store, "users/")

		v2 := newUsers()
		lower := table.UniqueIndex(v2, "email", lowerEmail)
		_, err := lower.Where("ab").Count(ctx, store)
		require.ErrorIs(t, err, table.ErrIndexMismatch)
		require.ErrorIs(t, table.Prepare(ctx, store, v2), table.ErrIndexMismatch)
		requireDuplicate(t, v2.On(store).Put(ctx, "cy", user{Email: "ab"}), "ann", "cy")
		requireDuplicate(t, lower.Rebuild(ctx, store), "ann", "bob")
		require.Equal(t, before, dump(t, store, "users/"))

		_, err = store.Delete(ctx, []byte("users/row/bob"))
		require.NoError(t, err)
		require.NoError(t, lower.Rebuild(ctx, store))
		require.NoError(t, lower.Verify(ctx, store))
	})
}

func TestAMigrationResumesAndChangesEachRowOnce(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		fill(t, store, 300)
		errBug := errors.New("bug")
		failAt := "u99"
		users := newUsers().Migrate("exclaim", func(key string, u *user) error {
			u.City += "!"
			if key == failAt {
				return errBug
			}
			return nil
		})
		byCity := table.Index(users, "city", city)
		require.NoError(t, byCity.Build(ctx, store))
		var steps []string
		opts := table.PrepareOptions{Progress: func(step string, rows int) {
			steps = append(steps, fmt.Sprint(step, " ", rows))
		}}
		err := table.PrepareWith(ctx, store, opts, users)
		require.ErrorIs(t, err, errBug)
		require.ErrorContains(t, err, `migration exclaim: table: row "users/row/u99"`)

		failAt = ""
		require.NoError(t, table.PrepareWith(ctx, store, opts, users))
		require.NoError(t, users.On(store).Put(ctx, "z", user{City: "Oslo!"}))
		require.NoError(t, table.PrepareWith(ctx, store, opts, users))
		require.Equal(t, []string{
			"users: comparison of index city 300", "users: migration exclaim 256", "users: migration exclaim 300",
		}, steps)
		require.Len(t, keysOf(t, byCity.Where("Oslo!").Rows(ctx, store)), 301)
	})
}

func TestAnIndexIsRebuiltAfterARestoreOverItsTable(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := table.New[string, user]("tenant/users")
		byEmail := table.UniqueIndex(users, "email", email)
		on := users.On(store)
		require.NoError(t, on.Put(ctx, "ann", user{Email: "a"}))
		var backup strings.Builder
		require.NoError(t, store.Backup(ctx, &backup))
		require.NoError(t, on.Put(ctx, "ann", user{Email: "b"}))
		require.NoError(t, on.Put(ctx, "bob", user{Email: "a"}))
		require.NoError(t,
			kv.Restore(ctx, store, strings.NewReader(backup.String()), kv.RestoreOptions{Overwrite: true}))
		require.Contains(t, dump(t, store, "")["tenant/users/catalog"], `"rebuild":true`)

		_, err := byEmail.Where("a").First(ctx, store)
		requireDuplicate(t, err, "ann", "bob")
		require.NoError(t, on.Put(ctx, "bob", user{Email: "b"}))
		require.Equal(t, []string{"ann", "bob"}, keysOf(t, byEmail.Query().Rows(ctx, store)))
		require.NoError(t, byEmail.Verify(ctx, store))
		require.Equal(t, dump(t, store, ""), dump(t, store, "tenant/users/"))
	})
}

func TestARestoreDoesNotMakeANewerRowMigrateTwice(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		prices := table.New[string, int]("prices").Migrate("cents", func(_ string, price *int) error {
			*price *= 100
			return nil
		})
		require.NoError(t, prices.On(store).Put(ctx, "old", 1))
		var backup strings.Builder
		require.NoError(t, store.Backup(ctx, &backup))
		require.NoError(t, table.Prepare(ctx, store, prices))
		require.NoError(t, prices.On(store).Put(ctx, "new", 200))
		require.NoError(t,
			kv.Restore(ctx, store, strings.NewReader(backup.String()), kv.RestoreOptions{Overwrite: true}))
		require.NoError(t, table.Prepare(ctx, store, prices))
		price, err := prices.On(store).Get(ctx, "new")
		require.NoError(t, err)
		require.Equal(t, 200, price)
	})
}

func TestQueriesWorkOnACatalogThatRelease03HasRewritten(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		byCity := table.Index(newUsers(), "city", city)
		require.NoError(t, byCity.Build(ctx, store))
		fill(t, store, 2)
		putRaw(t, store, "users/index/city/1/build", "\x80")
		putRaw(t, store, "users/catalog",
			`{"format":1,"indexes":{"city":{"state":"building","generation":1,"type":"string"}}}`)
		require.Equal(t, []string{"u00", "u01"}, keysOf(t, byCity.Query().Rows(ctx, store)))
	})
}

func TestAnUpdateDoesNotConflictWithItsOwnCatchingUp(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		byCity := table.Index(newUsers(), "city", city)
		require.NoError(t, byCity.Build(ctx, store))
		fill(t, store, 20)
		answered := 0
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			tx.Put([]byte("other"), nil)
			_, err := byCity.Query().FirstIn(tx)
			if err == nil {
				answered++
			}
			return err
		}))
		require.Equal(t, 1, answered)
	})
}

type (
	firstCodec[V any] struct{ table.JSON }
	secondCodec       struct{ table.JSON }
	renamedCodec      struct{ table.JSON }
)

func (renamedCodec) CodecName() string { return "table_test.firstCodec" }

func TestCustomCodecsAreToldApart(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		with := func(codec table.Codec) table.Bound[string, int] {
			return table.NewWith[string, int]("n", table.Options{Codec: codec}).On(store)
		}
		for _, codec := range []table.Codec{firstCodec[int]{}, &firstCodec[user]{}, renamedCodec{}} {
			require.NoError(t, with(codec).Put(ctx, "a", 1))
		}
		_, err := with(secondCodec{}).Get(ctx, "a")
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		require.ErrorIs(t, with(secondCodec{}).Put(ctx, "b", 1), table.ErrEncodingMismatch)
	})
}

func TestACountReportsAChangedFunctionOutsideTheSample(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		v1 := table.New[int, user]("users")
		table.Index(v1, "email", email)
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			for i := range 300 {
				v1.Put(tx, i, user{})
			}
			v1.Put(tx, 150, user{Email: "A"})
			return nil
		}))
		_, err := table.Index(table.New[int, user]("users"), "email", lowerEmail).Where("A").Count(ctx, store)
		require.ErrorIs(t, err, table.ErrIndexMismatch)
	})
}

func TestAnUnknownMapOfZerosBlocksAnEditButAStructOfZerosDoesNot(t *testing.T) {
	type older struct{ City string }
	type newer struct {
		City   string
		Place  struct{ X, Y int }
		Visits map[string]int
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		v1 := table.New[string, []older]("trips")
		v2 := table.New[string, []newer]("trips").On(store)
		require.NoError(t, v2.Put(ctx, "struct", []newer{{}}))
		require.NoError(t, v2.Put(ctx, "map", []newer{{Visits: map[string]int{"bob": 0}}}))
		edit := func(key string) error {
			return kv.Update(ctx, store, func(tx *kv.Tx) error {
				_, err := v1.Get(tx, key)
				v1.Put(tx, key, []older{{"Rome"}})
				return err
			})
		}
		require.NoError(t, edit("struct"))
		require.ErrorContains(t, edit("map"), "changed or replaced")
	})
}
