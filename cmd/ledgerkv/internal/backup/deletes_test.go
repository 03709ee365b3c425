package backup

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func TestADeleteInAFormerStoreIsUndoneToTheMomentBeforeIt(t *testing.T) {
	undoTo := func(deleted time.Time) string {
		var out strings.Builder
		call := &cli.Call{Streams: cli.Streams{Out: &out, Err: io.Discard}}
		found := &undo.Found{Deletes: []undo.LargeDelete{{Time: deleted, Keys: 10, Prefix: []byte("a/")}}}
		require.NoError(t, printDeletes(call, found))
		_, line, _ := strings.Cut(out.String(), "\n")
		columns := strings.Fields(line)
		require.Len(t, columns, 5)
		return columns[3]
	}
	deleted := time.Date(2026, time.March, 1, 9, 30, 0, 987_654_321, time.UTC)
	var flag units.TimeValue
	require.NoError(t, flag.Set(undoTo(deleted)))
	require.Equal(t, time.Nanosecond, deleted.Sub(flag.Time))
	require.Equal(t, "-", undoTo(time.Time{}))
}

func TestADeleteWithoutATimeIsSaidToBePerhapsOneStep(t *testing.T) {
	notes := func(deleted time.Time) string {
		var out strings.Builder
		call := &cli.Call{Streams: cli.Streams{Out: io.Discard, Err: &out}}
		require.NoError(t, printDeletes(call, &undo.Found{Deletes: []undo.LargeDelete{{Revision: 5, Time: deleted}}}))
		return out.String()
	}
	require.Contains(t, notes(time.Time{}), "only one step")
	require.NotContains(t, notes(time.Now()), "only one step")
}
