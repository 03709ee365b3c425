package suite

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func TestChoresReportTheWaitsThatTheirTargetsCompare(t *testing.T) {
	t.Parallel()
	w := choresWorkload()
	found := small(t, &w, load.ThreeNodes, w.points)
	require.Len(t, found, len(w.points))
	for _, target := range choreTargets("ledgerkv") {
		for _, subject := range []report.Subject{target.Of, target.Against} {
			result := report.Result{Runs: []load.Measure{found[subject.Point]}}
			require.Positive(t, result.Spread(target.Figure).Median, target.Title)
		}
	}
}
