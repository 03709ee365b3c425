package table_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func lowerCity(u user) string { return strings.ToLower(u.City) }

func TestAChangedIndexIsRefusedBeforeItIndexesPendingRows(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		good := newUsers()
		byCity := table.Index(good, "city", city)
		require.NoError(t, good.On(db).Put(ctx, "ann", user{City: "Oslo"}))
		require.NoError(t, newUsers().On(db).Put(ctx, "bob", user{City: "Rome"}))
		before := dump(t, db, "users/")

		bad := newUsers()
		table.Index(bad, "city", lowerCity)
		require.ErrorIs(t, table.Prepare(ctx, db, bad), table.ErrIndexMismatch)
		require.Equal(t, []string{"bob"}, keysOf(t, byCity.Where("Rome").Rows(ctx, db)))
		require.Equal(t, before, dump(t, db, "users/"))
	})
}

func TestAChangedIndexIsRefusedBeforeAMigrationThatWouldLeaveItWrong(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		good := newUsers()
		table.Index(good, "city", city)
		require.NoError(t, good.On(db).Put(ctx, "ann", user{City: "Oslo"}))
		require.NoError(t, good.On(db).Put(ctx, "bob", user{City: "Rome", Email: "bob@x"}))
		before := dump(t, db, "users/")

		bad := newUsers().Migrate("email", func(name string, u *user) error {
			u.Email = name + "@x"
			return nil
		})
		table.Index(bad, "city", lowerCity)
		require.ErrorIs(t, table.Prepare(ctx, db, bad), table.ErrIndexMismatch)
		require.Equal(t, before, dump(t, db, "users/"))
	})
}

func TestAnIndexMayReadAFieldThatAPendingMigrationFills(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		old := newUsers()
		table.Index(old, "city", city)
		require.NoError(t, old.On(store).Put(ctx, "ann", user{City: "Oslo"}))

		next := newUsers().Migrate("tags", func(_ string, u *user) error {
			u.Tags = []string{u.City}
			return nil
		})
		byCity := table.Index(next, "city", func(u user) string { return strings.Join(u.Tags, "") })
		require.NoError(t, table.Prepare(ctx, store, next))
		require.NoError(t, byCity.Verify(ctx, store))
	})
}
