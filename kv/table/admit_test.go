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
