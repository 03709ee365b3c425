package clusters

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLocalReadsOfNewReplicas(t *testing.T) {
	stories := [][]Step{
		{Grow, AddLearner}, {Wipe, WipeFounder}, {MoveBack}, {Create, LoseAll}, {Grow, MoveBack}, {Create, Replace},
		{Declare, ChangeGroup, ChangeGroup}, {Declare, Wipe}, {Declare, LoseAll},
	}
	runReadPlans(t, []string{notBegunAnswers}, func(seed uint64) Plan {
		return Plan{
			Founding: []Founding{BySeeds, ByPeers}[seed%2],
			Steps:    slices.Concat([]Step{Settle}, stories[seed%uint64(len(stories))], []Step{RestartAlone}),
		}
	})
}

// With Voters, a placed group moves away from nodes that stop, and so comes back to those that have restarted.
func TestLocalReadsInAService(t *testing.T) {
	runReadPlans(t, nil, func(uint64) Plan {
		return Plan{Founding: ByName, Service: Service{Voters: 3, Replicas: 4}, Steps: []Step{Place, Settle, Restart}}
	})
}

func runReadPlans(t *testing.T, alsoReaches []string, draw func(seed uint64) Plan) {
	reached := Reached{}
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		p := draw(seed)
		p.Seed = seed
		p.FaultRate = float64(seed % 3)
		p.Reads = true
		p.Trickle = seed%5 >= 2
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var opts RunOptions
			if *seedCount == 1 {
				opts = RunOptions{Trace: t.Output(), Logs: true}
			}
			out := Run(p, opts)
			require.NoError(t, out.Violation, "%q", p.Steps)
			reached.Merge(out.Reached)
		})
	}
	t.Logf("reached:\n%v", reached)
	if *seedCount >= 50 {
		for _, name := range append(alsoReaches, returnedAnswers, restartedHalfway, snapshotInstalled) {
			require.Positive(t, reached[name], name)
		}
	}
}
