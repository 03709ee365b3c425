package console

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestAStandbyIsExplained(t *testing.T) {
	var page strings.Builder
	standby := &visit{Body: &backupList{Enabled: true, Catalog: &archive.Catalog{}}}
	require.NoError(t, templates().ExecuteTemplate(&page, "backups", standby))
	require.Contains(t, page.String(), "is a standby: one node writes the archive, and this one can take over")
}
