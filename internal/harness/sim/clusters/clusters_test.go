package clusters

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestFixedSeeds")
	seedCount = flag.Uint64("seeds", 8, "how many seeds TestFixedSeeds runs")
)

func TestFixedSeeds(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		require.NoError(t, Run(Draw(seed), RunOptions{}).Violation, "seed %d", seed)
	}
}

func TestAClusterThatLosesAllDisksRestoresItself(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		p := Plan{Seed: seed, Founding: []Founding{BySeeds, ByPeers, Alone}[seed%3], FaultRate: 1}
		p.Steps = []Step{Create, LoseAll, WipeFounder, Declare, LoseAll}
		require.NoError(t, Run(p, RunOptions{}).Violation, "seed %d", seed)
	}
}

func TestARestoredSoleNodeStartsANewGroup(t *testing.T) {
	for seed := uint64(1); seed <= 4; seed++ {
		p := Plan{Seed: seed, Founding: Alone, Steps: []Step{LoseAll, Declare}}
		require.NoError(t, Run(p, RunOptions{}).Violation, "seed %d", seed)
	}
}

func TestEveryStepIsDrawn(t *testing.T) {
	drawn := map[Step]bool{}
	for seed := range uint64(EnoughRuns) {
		for _, step := range Draw(seed).Steps {
			drawn[step] = true
		}
	}
	for step := range steps {
		require.True(t, drawn[step], step)
	}
}

func TestRareSchedules(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a removed founder creates a group without the catalog":   2705,
		"a dropped group has a running replica without a claim":   2873,
		"a demoted node is reset to before it finished joining":   2947,
		"a founder is reset before its peers have saved a mark":   3278,
		"a crash interrupts the creation of a soon dropped group": 6838,
		"a copy of a joiner lacks the catalog and a group":        5589,
		"a copy of a founder lacks the catalog and a group":       8076,
		"a copy is older than its admission":                      5944,
	} {
		require.NoError(t, Run(Draw(seed), RunOptions{}).Violation, name)
	}
}

func TestTheSameSeedGivesTheSameRun(t *testing.T) {
	for seed := uint64(13); seed <= 15; seed++ {
		require.Equal(t, Run(Draw(seed), RunOptions{}), Run(Draw(seed), RunOptions{}), "seed %d", seed)
	}
}
