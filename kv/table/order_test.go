package table_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// trails declares a migration for each letter, which appends that to the row. A capital letter is a retired one.
func trails(letters string) *table.Table[string, string] {
	t := table.New[string, string]("trails")
	table.SetBuild(t, "build "+letters)
	for letter := range strings.SplitSeq(letters, "") {
		if name := strings.ToLower(letter); name != letter {
			t.RetireMigration(name)
			continue
		}
		t.Migrate(letter, func(_ string, row *string) error {
			*row += letter
			return nil
		})
	}
	return t
}

func TestAVersionMustAgreeWithTheOrderOfMigrations(t *testing.T) {
	for _, c := range []struct{ had, declares, row, needs string }{
		{had: "ab", declares: "abc", row: "abc"},
		{had: "ab", declares: "", row: "ab"},
		{had: "ab", declares: "Abc", row: "abc"},
		{had: "ab", declares: "ABc", row: "abc"},
		{had: "b", declares: "Abc", row: "bc"},
		{had: "b", declares: "ab", needs: `declare Migrate("b", ...), Migrate("a", ...)`},
		{had: "ab", declares: "ba", needs: `declare Migrate("a", ...), Migrate("b", ...)`},
		{had: "ab", declares: "acb", needs: `declare Migrate("a", ...), Migrate("b", ...), Migrate("c", ...)`},
		{had: "ab", declares: "b", needs: `declare RetireMigration("a"), Migrate("b", ...)`},
		{had: "abc", declares: "ac", needs: `declare Migrate("a", ...), RetireMigration("b"), Migrate("c", ...)`},
		{had: "ab", declares: "ac", needs: `otherwise declare Migrate("a", ...), RetireMigration("b"), Migrate("c"`},
		{had: "a", declares: "b", needs: "that order; if you have renamed one, restore its name"},
		{had: "a", declares: "aBc", needs: "has not had the migration b; declare it with its function"},
	} {
		t.Run(c.had+" then "+c.declares, func(t *testing.T) {
			onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
				require.NoError(t, trails("").On(db).Put(ctx, "k", ""))
				require.NoError(t, table.Prepare(ctx, db, trails(c.had)))
				before := dump(t, db, "trails/")
				row, err := trails(c.declares).On(db).Get(ctx, "k")
				if c.needs == "" {
					require.NoError(t, err)
					require.Equal(t, c.row, row)
					require.NoError(t, table.Prepare(ctx, db, trails(c.declares)))
					require.NoError(t, table.Prepare(ctx, db, trails(c.had)), "a rollback")
					return
				}
				_, counting := trails(c.declares).Query().Count(ctx, db)
				putting := trails(c.declares).On(db).Put(ctx, "new", "")
				for _, err := range []error{err, counting, putting, table.Prepare(ctx, db, trails(c.declares))} {
					require.ErrorIs(t, err, table.ErrEncodingMismatch)
					require.ErrorContains(t, err, c.needs)
				}
				require.Equal(t, before, dump(t, db, "trails/"))
			})
		})
	}
}

func TestOnlyOneOfTwoBranchesBeginsItsMigration(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		require.NoError(t, trails("").On(db).Put(ctx, "k", ""))
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			trails("a").Put(tx, "new", "a")
			return table.Prepare(t.Context(), db, trails("b"))
		})
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		row, err := trails("b").On(db).Get(ctx, "k")
		require.NoError(t, err)
		require.Equal(t, "b", row)
	})
}

func TestANewTableRecordsRetiredMigrationsToo(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		require.NoError(t, trails("Ab").On(db).Put(ctx, "k", "ab"))
		row, err := trails("ab").On(db).Get(ctx, "k")
		require.NoError(t, err)
		require.Equal(t, "ab", row)
	})
}
