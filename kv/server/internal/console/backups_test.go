package console

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestMissingTimesAreNotShownAsDates(t *testing.T) {
	var page strings.Builder
	rows := []backupRow{
		{Series: &archive.Series{}},
		{Series: &archive.Series{}, Range: archive.Range{Until: time.Unix(0, 0)}},
	}
	first := &visit{Body: &backupList{Enabled: true, Catalog: &archive.Catalog{}, Rows: rows}}
	require.NoError(t, templates().ExecuteTemplate(&page, "backups", first))
	require.Contains(t, page.String(), "none is complete yet")
	require.NotRegexp(t, `ago|0001-|1970-`, page.String())
}

func TestAStandbyIsExplained(t *testing.T) {
	var page strings.Builder
	standby := &visit{Body: &backupList{Enabled: true, Catalog: &archive.Catalog{}}}
	require.NoError(t, templates().ExecuteTemplate(&page, "backups", standby))
	require.Contains(t, page.String(), "is a standby: one node writes the archive, and this one can take over")
}
