package report_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func TestEveryFigureNamesItsEngine(t *testing.T) {
	r := &report.Report{Workloads: []report.Workload{
		{Name: "put", Title: "Put", Axis: report.ByWorkers, Shows: report.Rate},
	}}
	var out strings.Builder
	for _, system := range []string{"ledgerkv", "ledgerkv-pebble"} {
		r.Systems = append(r.Systems, load.Info{Name: system, Family: "ledgerkv", Durable: true})
		for _, callers := range []int{1, 64} {
			p := report.Point{Workers: callers}
			r.Add(system, "put", load.ThreeNodes, p, sample(0, 1000, float64(callers)))
			x := r.Find(system, "put", load.ThreeNodes, p)
			x.Bound = &report.Bound{Of: report.Rate, Value: 2000}
			report.NewTerminal(&out).Found(x)
			r.Targets = append(r.Targets, report.Target{Title: "ratio", Figure: report.Rate, Constant: 1,
				Of: report.Subject{System: system, Workload: "put", Point: p}})
		}
	}
	require.NoError(t, report.Table(&out, r))
	for line := range strings.Lines(out.String()) {
		if strings.Contains(line, "1,000/s") {
			require.Regexp(t, `ledgerkv( \(B-tree\)|-pebble)`, line)
		}
	}

	require.NoError(t, report.HTML(&out, r))
	require.NotRegexp(t, `ledgerkv([^ -]| [^(])`, out.String())
	for _, engine := range []string{"ledgerkv (B-tree)", "ledgerkv-pebble"} {
		require.Contains(t, out.String(), "durable puts<br>"+engine, "a card")
		require.Contains(t, out.String(), "Put, 64 callers, "+engine, "a share of the limit")
	}
}
