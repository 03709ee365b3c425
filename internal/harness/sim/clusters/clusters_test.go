package clusters

import (
	"flag"
	"fmt"
	"strings"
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

func TestTheSameSeedGivesTheSameRun(t *testing.T) {
	for seed := uint64(13); seed <= 15; seed++ {
		require.Equal(t, Run(Draw(seed), RunOptions{}), Run(Draw(seed), RunOptions{}), "seed %d", seed)
	}
}

func TestTheChecksFindTheFaultsOfTheOlderRelease(t *testing.T) {
	for name, c := range map[string]struct {
		founding Founding
		steps    []Step
		want     string
	}{
		"wiped lone founder":       {Alone, []Step{Grow, Grow, WipeFounder}, "serves a second cluster"},
		"group after growing":      {Alone, []Step{Grow, Grow, Settle, Declare}, "too few voters"},
		"group after two wipes":    {ByPeers, []Step{WipeFounder, WipeFounder, Settle, Declare}, "no convergence"},
		"copy older than a group":  {ByPeers, []Step{Copy, Declare, RollBack}, "lost write"},
		"equal seeds":              {BySeeds, nil, "not founded"},
		"node of a second cluster": {ByPeers, []Step{InviteForeign}, "between two clusters"},
	} {
		t.Run(name, func(t *testing.T) {
			p := Plan{Founding: c.founding, Steps: c.steps, Older: true}
			var found error
			for !strings.Contains(fmt.Sprint(found), c.want) && p.Seed < 40 {
				p.Seed++
				found = Run(p, RunOptions{}).Violation
			}
			require.ErrorContains(t, found, c.want, "seed %d", p.Seed)
			t.Logf("seed %d: %v", p.Seed, found)
			p.Older = false
			require.NoError(t, Run(p, RunOptions{}).Violation, "seed %d", p.Seed)
		})
	}
}
