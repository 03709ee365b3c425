package suite

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func TestBulkReportsBothStepsAndTheOtherWriter(t *testing.T) {
	t.Parallel()
	w := tableBulk()
	point := report.Point{Size: 200}
	result := report.Result{Runs: []load.Measure{small(t, &w, load.OneNode, []report.Point{point})[point]}}
	for _, f := range []report.Figure{
		report.LoadTime, report.DeleteTime, report.AllocPerOp,
		report.PutsAlone, report.PutsInLoad, report.PutsInDelete, report.SlowestPut,
	} {
		require.Positive(t, result.Spread(f).Median, f)
	}
}

func TestLoadsReportTheirCostWithAndWithoutTTLs(t *testing.T) {
	t.Parallel()
	point := report.Point{Size: 200}
	for _, w := range tableLoads() {
		result := report.Result{Runs: []load.Measure{small(t, &w, load.OneNode, []report.Point{point})[point]}}
		require.Positive(t, result.Spread(report.Duration).Median, w.Name)
		require.Positive(t, result.Spread(report.AllocPerOp).Median, w.Name)
	}
}
