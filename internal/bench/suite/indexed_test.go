package suite

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

func TestOneLoadServesAllStepsOfTheIndexedTable(t *testing.T) {
	t.Parallel()
	w := indexedTable()
	found := small(t, &w, load.OneNode, w.points)
	for _, step := range w.points {
		result := report.Result{Runs: []load.Measure{found[step]}}
		require.Positive(t, result.Spread(report.Rate).Median, step)
		require.Positive(t, result.Spread(report.AllocPerOp).Median, step)
	}
	require.Positive(t, found[reopenStep].Values[string(report.Duration)])
}

// tablePeer stands for a system of bench/embedded.
type tablePeer struct {
	incapable
	name string
}

func (p tablePeer) Info() load.Info {
	return load.Info{Name: p.name, Shapes: []load.Shape{load.OneNode},
		Kinds: []load.Kind{indexed.Insert, indexed.Query, indexed.Read}}
}

func TestTablesMeasureEveryStepOfEveryPeerInOneCell(t *testing.T) {
	s := Settings{tables: true, Baseline: "old", Scale: 1, rows: 40, stores: 2, period: time.Second}
	all := systems()
	for _, name := range append([]string{barePebble}, tablePeers...) {
		all = append(all, tablePeer{name: name})
	}
	cells := map[string]int{}
	for _, c := range s.plan(s.measured(all), 0) {
		cells[c.Workload]++
		require.Equal(t, []any{int64(2), 2, time.Second}, []any{c.orgs(), c.stores(), c.period()})
		if c.Workload == "indexed" {
			require.Equal(t, indexedTable().points, c.Points, c.System)
		}
	}
	want := map[string]int{
		"indexed": 8, indexedReads: 8, versionedReads: 8, uncachedReads: 2, followerReads: 4,
		"idle-worker": 2, "many-stores": 2,
	}
	require.Equal(t, want, cells)
}
