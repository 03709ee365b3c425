package table_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type letterQuery = table.Query[string, string, string]

// putLetters returns a table with the rows a to d, whose value is x, and its index by value.
func putLetters(t *testing.T, db kv.DB, name string) (
	*table.Table[string, string], *table.Secondary[string, string, string],
) {
	letters := table.New[string, string](name)
	byValue := table.Index(letters, "value", func(v string) string { return v })
	for _, key := range []string{"a", "b", "c", "d"} {
		require.NoError(t, letters.On(db).Put(t.Context(), key, "x"))
	}
	return letters, byValue
}

func TestACursorOfAnotherQueryIsAnError(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		letters, byValue := putLetters(t, db, "letters")
		others, _ := putLetters(t, db, "others")
		next := table.New[string, string]("letters")
		byNextVersion := table.Index(next, "value", func(v string) string { return v }).Version(2)
		require.NoError(t, table.Prepare(ctx, db, next))
		all := letters.Query()
		queries := []letterQuery{
			all, all.Reverse(), all.From("b"), all.To("d"), others.Query(),
			byValue.Query(), byValue.Where("x"), byValue.Query().StartsWith("x"), byNextVersion.Query(),
		}
		for i, origin := range queries {
			_, cursor, err := origin.Page(ctx, db, 1)
			require.NoError(t, err)
			for j, q := range queries {
				rows, _, err := q.After(cursor).Page(ctx, db, 1)
				if i == j {
					require.NoError(t, err)
					require.Len(t, rows, 1)
					continue
				}
				require.ErrorAs(t, err, new(*kv.InvalidError), "the cursor of query %d in query %d", i, j)
				require.ErrorContains(t, err, "another table, index, range or direction")
			}
		}
	})
}

func TestEveryUseOfAQueryChecksItsCursor(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		letters, _ := putLetters(t, store, "letters")
		_, cursor, err := letters.Query().Reverse().Page(ctx, store, 1)
		require.NoError(t, err)
		right := letters.Query().After(cursor).Reverse().Filter(func(string, string) bool { return true })
		require.Equal(t, []string{"c", "b", "a"}, keysOf(t, right.Rows(ctx, store)))

		for _, wrong := range []letterQuery{letters.Query().After(cursor), right.After(cursor[:len(cursor)-1])} {
			_, first := wrong.First(ctx, store)
			_, count := wrong.Count(ctx, store)
			_, deleted := wrong.Delete(ctx, store, table.BulkOptions{})
			inTx := kv.Read(ctx, store, func(tx *kv.Tx) error {
				_, err := wrong.FirstIn(tx)
				return err
			})
			for _, err := range []error{first, count, deleted, inTx} {
				require.ErrorAs(t, err, new(*kv.InvalidError))
			}
		}

		_, err = right.Delete(ctx, store, table.BulkOptions{BatchRows: 1})
		require.NoError(t, err)
		require.Equal(t, []string{"d"}, keysOf(t, letters.Query().Rows(ctx, store)))
	})
}

func TestCursorsOfRelease011StillWork(t *testing.T) {
	const afterKeyB, afterEntryB = "L2I", "L3ggYg"
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		letters, byValue := putLetters(t, store, "letters")
		all := letters.Query().After(afterKeyB)
		require.Equal(t, []string{"c", "d"}, keysOf(t, all.Rows(ctx, store)))
		require.Equal(t, []string{"a"}, keysOf(t, all.Reverse().Rows(ctx, store)))
		require.Equal(t, []string{"c", "d"}, keysOf(t, byValue.Where("x").After(afterEntryB).Rows(ctx, store)))
		require.Equal(t, []string{"d"}, keysOf(t, all.From("d").Rows(ctx, store)), "a cursor does not widen a query")
	})
}
