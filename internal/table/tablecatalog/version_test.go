package tablecatalog

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestACatalogSaysThatItHasForgottenVersions(t *testing.T) {
	var c Catalog
	for i := range maxAdmitted + 2 {
		path := fmt.Sprint("field", i)
		v := NewVersion([]string{path}, nil)
		c, _ = c.WithVersion(v)
		c.Fields[path] = []string{"number"}
		require.True(t, c.Admitted(v))
		require.Equal(t, v.Paths, c.LastVersion().Paths)
		require.Equal(t, i >= maxAdmitted, c.HasUnlisted())
	}
	require.Len(t, c.Fields[admittedRecord], maxAdmitted+1)
}

func TestAPathThatRelease011AddsBelongsToTheLastVersion(t *testing.T) {
	c, _ := Catalog{}.WithVersion(NewVersion([]string{"A"}, nil))
	c.Fields["A"] = []string{"number"}
	require.False(t, c.HasUnlisted())
	c.Fields["B"] = []string{"number"}
	require.Equal(t, []string{"A", "B"}, c.LastVersion().Paths)
	require.True(t, c.HasUnlisted())
}
