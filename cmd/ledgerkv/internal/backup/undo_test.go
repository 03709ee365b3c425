package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func TestUndoSaysWhereADroppedStoresBackupsEnd(t *testing.T) {
	dropped := archive.GroupRanges{Ranges: []archive.Range{{Until: time.Unix(10, 0)}}, Dropped: time.Unix(20, 0)}
	dropped.Name = "acme"
	catalog := &archive.Catalog{Series: []*archive.Series{{Groups: []archive.GroupRanges{dropped}}}}
	warning := func(store string, second int64) string {
		var out strings.Builder
		warnIfUnarchived(&out, catalog, store, time.Unix(second, 0))
		return out.String()
	}
	require.Contains(t, warning("acme", 15), "1970-01-01T00:00:10Z")
	require.Empty(t, warning("acme", 10))
	require.Empty(t, warning("acme", 25))
	require.Empty(t, warning("other", 15))
}

func TestAWriteDuringAnUndoFailsOnlyAnUndoToAPoint(t *testing.T) {
	result := &undo.Result{Keys: map[undo.Action]uint64{undo.SkipConflict: 1}}
	toPoint := undoCommand{opts: undo.Options{Revision: 2}}
	require.ErrorContains(t, toPoint.conclude(new(cli.Call), result, false, nil), "--overwrite reverts them")
	ofDelete := undoCommand{opts: undo.Options{Delete: "3"}}
	require.NoError(t, ofDelete.conclude(new(cli.Call), result, false, nil))
}
