package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

func TestATargetCanCompareWithAConstant(t *testing.T) {
	for ended, ratio := range map[uint64]string{1800: "0.94×", 1700: "0.89×"} {
		target := Target{Of: Subject{System: "s", Workload: "w"}, Figure: Rate, Constant: 1920}
		r := &Report{Targets: []Target{target}}
		r.Add("s", "w", load.ThreeNodes, Point{}, load.Measure{Window: time.Second, Ended: ended})
		lines := r.targetLines()
		require.Len(t, lines, 1)
		require.Contains(t, lines[0], "1,920")
		require.Contains(t, lines[0], ratio)
	}
}

func TestOverlappingRoundsAreATieEvenIfOneSystemWinsEach(t *testing.T) {
	target := Target{Of: Subject{System: "a"}, Against: Subject{System: "b"}, Figure: Rate}
	r := &Report{Targets: []Target{target}}
	for round, ended := range []uint64{100, 200} {
		r.Add("a", "", load.ThreeNodes, Point{}, load.Measure{Round: round, Window: time.Second, Ended: ended + 10})
		r.Add("b", "", load.ThreeNodes, Point{}, load.Measure{Round: round, Window: time.Second, Ended: ended})
	}
	require.Contains(t, r.targetLines()[0], "\ttie")
}
