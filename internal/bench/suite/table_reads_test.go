package suite

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func TestEveryReadOfATableIsMeasured(t *testing.T) {
	t.Parallel()
	for _, w := range tableReads() {
		t.Run(w.Name, func(t *testing.T) {
			t.Parallel()
			found := small(t, &w, w.shapes[0], w.points)
			for _, step := range w.points {
				require.Positive(t, found[step].Ended, step)
				require.Zero(t, found[step].Failed, step)
			}
		})
	}
}

func TestTablesMeasureWhatTheTargetsOfReadsCompare(t *testing.T) {
	t.Parallel()
	s := Settings{tables: true, Baseline: "old", Scale: 1}
	planned := map[report.Subject]bool{}
	for _, c := range s.plan(s.measured(append(systems(), tablePeer{name: bolt}, tablePeer{name: boltMsgpack})), 0) {
		for _, p := range c.Points {
			planned[report.Subject{System: c.System, Workload: c.Workload, Point: p}] = true
		}
	}
	require.NotEmpty(t, readTargets())
	for _, target := range readTargets() {
		require.True(t, planned[target.Of] && planned[target.Against], target.Title)
	}
}

func TestReadsAreNotChargedForTheCommitsBesideThem(t *testing.T) {
	alone := load.Measure{Ended: 200, Usage: load.Usage{CPU: new(100 * time.Millisecond)}}
	require.Equal(t, new(950*time.Millisecond), withoutWriter(new(time.Second), alone, 100))
	require.Nil(t, withoutWriter(new(time.Millisecond), alone, 100))
	require.Nil(t, withoutWriter(nil, alone, 100))
}
