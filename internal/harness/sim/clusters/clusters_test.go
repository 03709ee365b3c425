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
		"a founder is reset before its peers have saved a mark":   3278,
		"a crash interrupts the creation of a soon dropped group": 6838,
	} {
		require.NoError(t, Run(Draw(seed), RunOptions{}).Violation, name)
	}
}

// Any change can move a seed's schedule, so each plan runs until enough seeds have reached its situation.
func TestRareRollbacks(t *testing.T) {
	const enough, maxSeeds = 3, 200
	for situation, p := range map[string]Plan{
		founderLacksBoth: {Founding: ByPeers, Steps: []Step{Copy, Wipe, Upgrade, Declare, RollBack}},
		joinerLacksBoth:  {Founding: Alone, Steps: []Step{Grow, Grow, Settle, Copy, Upgrade, Declare, RollBack}},
		demotedWasJoining: {
			Founding: Alone, Steps: []Step{Grow, Grow, Copy, Upgrade, Declare, ChangeGroup, RollBack},
		},
	} {
		t.Run(situation, func(t *testing.T) {
			p.FaultRate = 1
			reached := 0
			for p.Seed = 1; reached < enough; p.Seed++ {
				require.LessOrEqual(t, p.Seed, uint64(maxSeeds), "the plan seldom reaches its situation")
				out := Run(p, RunOptions{})
				require.NoError(t, out.Violation, "seed %d", p.Seed)
				reached += out.Reached[situation]
			}
		})
	}
}

func TestTheSameSeedGivesTheSameRun(t *testing.T) {
	for seed := uint64(13); seed <= 15; seed++ {
		require.Equal(t, Run(Draw(seed), RunOptions{}), Run(Draw(seed), RunOptions{}), "seed %d", seed)
	}
}
