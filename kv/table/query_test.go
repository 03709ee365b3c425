package table_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type cell struct {
	Sheet string
	Row   int
	Name  string
}

// checkQuery runs q in every way and in both directions.
func checkQuery[S any](t *testing.T, db kv.DB, q table.Query[S, cell, cell], want []cell) {
	t.Helper()
	ctx := t.Context()
	want = append([]cell(nil), want...)
	for _, q := range []table.Query[S, cell, cell]{q, q.Reverse()} {
		require.Equal(t, want, keysOf(t, q.Rows(ctx, db)))
		checkFirstAndCount := func(first table.Row[cell, cell], firstErr error, count int, err error) {
			require.NoError(t, err)
			require.Len(t, want, count)
			if count == 0 {
				require.ErrorIs(t, firstErr, kv.ErrNotFound)
			} else {
				require.Equal(t, want[0], first.Value)
			}
		}
		first, firstErr := q.First(ctx, db)
		count, err := q.Count(ctx, db)
		checkFirstAndCount(first, firstErr, count, err)
		require.NoError(t, kv.Read(ctx, db, func(tx *kv.Tx) error {
			require.Equal(t, want, keysOf(t, q.RowsIn(tx)))
			first, firstErr := q.FirstIn(tx)
			count, err := q.CountIn(tx)
			checkFirstAndCount(first, firstErr, count, err)
			return nil
		}))
		var paged []cell
		for cursor, more := table.Cursor(""), true; more; more = cursor != "" {
			var rows []table.Row[cell, cell]
			rows, cursor, err = q.After(cursor).Page(ctx, db, 2)
			require.NoError(t, err)
			require.Len(t, rows, min(2, len(want)-len(paged)))
			require.True(t, len(rows) > 0 || len(want) == 0, "no empty last page")
			for _, row := range rows {
				paged = append(paged, row.Key)
			}
		}
		require.Equal(t, want, paged)
		slices.Reverse(want)
	}
}

func TestQueriesSelectRowsInOrder(t *testing.T) {
	all := []cell{
		{"", 0, ""}, {"a", -5, "x"}, {"a", 2, "x"}, {"a", 2, "xy"}, {"a", 10, "\xff"}, {"a b", 1, ""}, {"b", 1, ""},
	}
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		cells := table.New[cell, cell]("cells")
		byValue := table.Index(cells, "value", func(c cell) cell { return c })
		checkQuery(t, db, byValue.Query(), nil)
		for _, c := range all {
			require.NoError(t, cells.On(db).Put(ctx, c, c))
		}
		require.NoError(t, table.New[int, int]("cells2").On(db).Put(ctx, 1, 1))
		for _, q := range []table.Query[cell, cell, cell]{cells.Query(), byValue.Query()} {
			checkQuery(t, db, q, all)
			checkQuery(t, db, q.Prefix("a"), all[1:5])
			checkQuery(t, db, q.Prefix("a", uint8(2)), all[2:4])
			checkQuery(t, db, q.Prefix("a", 2, "x"), all[2:3])
			checkQuery(t, db, q.StartsWith("a"), all[1:6])
			checkQuery(t, db, q.StartsWith("a", 2, "x"), all[2:4])
			checkQuery(t, db, q.From(all[2]).To(all[5]), all[2:5])
			checkQuery(t, db, q.Prefix("a").From(all[3]), all[3:5])
			checkQuery(t, db, q.From(all[5]).To(all[2]), nil)
			checkQuery(t, db, q.From(cell{Sheet: strings.Repeat("a", 5000)}), all[6:])
		}
		checkQuery(t, db, byValue.Where(all[2]), all[2:3])

		_, cursor, err := cells.Query().Page(ctx, db, 1)
		require.NoError(t, err)
		_, _, err = cells.Query().Prefix("b").After(cursor).Page(ctx, db, 1)
		require.ErrorAs(t, err, new(*kv.InvalidError))
	})
}

func TestInvalidQueries(t *testing.T) {
	q := table.New[cell, cell]("cells").Query()
	for want, q := range map[string]table.Query[cell, cell, cell]{
		"expected string for field 1, found int": q.Prefix(1),
		"at most 3 fields":                       q.Prefix("a", 1, "b", "c"),
		"as separate arguments":                  q.Prefix(cell{}),
		"found nil":                              q.Prefix(nil),
		"as the last argument":                   q.StartsWith("a", 1),
		"the cursor of an earlier page":          q.After("not a cursor"),
	} {
		_, err := q.Count(t.Context(), nil)
		require.ErrorAs(t, err, new(*kv.InvalidError))
		require.ErrorContains(t, err, want)
	}
	_, _, err := q.Page(t.Context(), nil, 0)
	require.ErrorContains(t, err, "page size")
	_, err = newUsers().Query().Prefix("a").First(t.Context(), nil)
	require.ErrorContains(t, err, "use StartsWith")
}

func TestIndexQueryReadsOneRevision(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		const rows = 150
		for i := range rows { // The rows of the first fetch exceed what a transaction can read.
			u := user{City: "Oslo"}
			if i < 22 {
				u.Email = strings.Repeat("x", 200<<10)
			}
			require.NoError(t, users.On(db).Put(ctx, fmt.Sprint(1000+i), u))
		}
		seen := 0
		for u, err := range byCity.All(ctx, db, "Oslo") {
			require.NoError(t, err)
			require.Equal(t, "Oslo", u.City)
			if seen++; seen == 1 {
				require.NoError(t, users.On(db).Put(ctx, "1100", user{City: "Rome"}))
				require.NoError(t, users.On(db).Delete(ctx, "1101"))
				require.NoError(t, users.On(db).Put(ctx, "2000", user{City: "Oslo"}))
			}
		}
		require.Equal(t, rows, seen)
	})
}

func TestTransactionWritesWhileItIterates(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := newUsers()
		byCity := table.Index(users, "city", city)
		require.NoError(t, users.On(store).Put(ctx, "bob", user{City: "Oslo"}))
		require.NoError(t, users.On(store).Put(ctx, "cy", user{City: "Oslo"}))
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			users.Put(tx, "ann", user{City: "Oslo"})
			for row, err := range byCity.Where("Oslo").RowsIn(tx) {
				require.NoError(t, err)
				users.Put(tx, row.Key, user{City: "Rome"})
				users.Delete(tx, "cy")
			}
			return nil
		}))
		require.Equal(t, []string{"ann", "bob"}, keysOf(t, byCity.Where("Rome").Rows(ctx, store)))
		require.NoError(t, byCity.Verify(ctx, store))
	})
}

func TestALookupInAUniqueIndexKeepsTheBoundsOfItsQuery(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		users := newUsers()
		byEmail := table.UniqueIndex(users, "email", email)
		for key, address := range map[string]string{"ann": "a", "bob": "ab", "cyd": ""} {
			require.NoError(t, users.On(db).Put(ctx, key, user{Email: address}))
		}
		const afterAnn = "L2EgYW5u" // Release 0.11 wrote only the position, "/a ann", which any query accepts.
		for i, c := range []struct {
			query table.Query[string, string, user]
			want  []string
		}{
			{byEmail.Where("a"), []string{"ann"}},
			{byEmail.Where("a").Reverse(), []string{"ann"}},
			{byEmail.Where(""), []string{"cyd"}},
			{byEmail.Where("ab").After(afterAnn), []string{"bob"}},
			{byEmail.Where("a").After(afterAnn), nil},
			{byEmail.Query().After(afterAnn), []string{"bob"}},
			{byEmail.Where("a").From("ab"), nil},
			{byEmail.Where("ab").To("ab"), nil},
			{byEmail.Where("b"), nil},
			{byEmail.Where(strings.Repeat("a", 5000)), nil},
		} {
			require.Equal(t, c.want, keysOf(t, c.query.Rows(ctx, db)), i)
			count, err := c.query.Count(ctx, db)
			require.NoError(t, err)
			require.Len(t, c.want, count, i)
			require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
				require.Equal(t, c.want, keysOf(t, c.query.RowsIn(tx)), i)
				return nil
			}))
		}
	})
}
