package suite

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func TestSpeedFillsTheLargeStoreOnceAndIncludesSweeping(t *testing.T) {
	t.Parallel()
	s := Settings{speed: true, Baseline: "old", Scale: 1, Window: time.Second}
	planned := func(round int) (cells []string) {
		for _, c := range s.plan(s.measured(systems()), round) {
			cells = append(cells, c.Workload+" "+c.System)
			if strings.HasPrefix(c.Workload, "put") {
				require.Zero(t, c.History)
				require.True(t, c.FillHistory, c.Workload)
			}
		}
		return cells
	}
	each := []string{"transfer-hot-2ms " + onDisk}
	for _, w := range []string{"transfer-2ms ", "put-4k ", "put-3m ", "txn-10 ", "put ", "put-ranged "} {
		each = append(each, w+onDisk, w+baselineOf(onDisk))
	}
	for _, w := range routedPuts() {
		each = append(each, w.Name+" "+onDisk, w.Name+" "+baselineOf(onDisk))
	}
	require.ElementsMatch(t, append(each, "store-10m "+onDisk, "store-10m "+baselineOf(onDisk)), planned(0))
	require.ElementsMatch(t, each, planned(1))
}

func TestEveryRouteOfAPutIsFlushedByAQuorum(t *testing.T) {
	t.Parallel()
	for _, w := range routedPuts()[:len(putRoutes)-1] {
		t.Run(w.Name, func(t *testing.T) {
			t.Parallel()
			for p, m := range small(t, &w, w.shapes[0], workers(2)) {
				checkMeasure(t, &w, p, m)
			}
		})
	}
}

func TestASortedFillWritesEveryKey(t *testing.T) {
	t.Parallel()
	const n = 2*fillers*fillBatch + 100
	f := filler{keys: n, batch: fillBatch, sorted: load.SortedKeys(n)}
	written := map[string]bool{}
	var op load.Op
	for at := uint64(0); at < n; at += fillBatch {
		f.prepare(&op, at, min(fillBatch, n-at))
		require.IsIncreasing(t, op.Keys)
		for _, key := range op.Keys {
			written[string(key)] = true
		}
	}
	for i := range uint64(n) {
		require.True(t, written[string(load.AppendKey(nil, i))], i)
	}
}

func TestAWriteTakesAtLeastTheDelay(t *testing.T) {
	t.Parallel()
	const delay = 30 * time.Millisecond
	c := cell{Shape: load.ThreeNodes, Dir: t.TempDir(), Delay: delay, work: &workload{}, system: systems()[0]}
	cluster, err := c.start(t.Context(), 1)
	require.NoError(t, err)
	defer func() { require.NoError(t, c.stop(cluster)) }()
	for range 3 {
		f := filler{cluster: cluster, keys: 1, batch: 1}
		began := time.Now()
		require.NoError(t, f.fill(t.Context()))
		require.GreaterOrEqual(t, time.Since(began), delay)
	}
}

func TestNothingIsMeasuredWithoutTheRequestedDelay(t *testing.T) {
	t.Parallel()
	s := Settings{Workloads: []string{"put"}, delay: time.Millisecond}
	require.Empty(t, s.plan([]load.System{peer("undelayed")}, 0))

	x := session{report: &report.Report{}, terminal: report.NewTerminal(io.Discard)}
	x.take(&cell{System: baselineOf(onDisk), Delay: s.delay}, message{Measure: &load.Measure{}})
	require.Empty(t, x.report.Results)
	require.Len(t, x.report.Problems, 1)
}
