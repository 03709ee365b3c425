package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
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
