package backup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestTheListMarksAGroupThatARestoreHasLeftOut(t *testing.T) {
	acme := archive.GroupRanges{Group: archive.Group{Name: "acme"}, Ranges: []archive.Range{{}}, LeftOut: true}
	catalog := &archive.Catalog{Series: []*archive.Series{{Groups: []archive.GroupRanges{acme}}}}
	var out strings.Builder
	require.NoError(t, printCatalog(&out, catalog))
	require.Contains(t, out.String(), "acme (left out)")
}
