package suite

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func TestNewBuildsReopenTheLoadedTable(t *testing.T) {
	t.Parallel()
	w := firstUseOfTable()
	found := small(t, &w, load.OneNode, w.points)
	for _, step := range w.points {
		require.Positive(t, found[step].Values[string(report.Duration)], step)
	}
}
