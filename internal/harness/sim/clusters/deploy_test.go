package clusters

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeployments(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		require.NoError(t, Run(DrawDeployment(seed), RunOptions{}).Violation, "seed %d", seed)
	}
}

func TestASoleReplicaThatHasMovedIsFound(t *testing.T) {
	for seed := uint64(1); seed <= 4; seed++ {
		p := Plan{Seed: seed, Founding: ByName, Service: Service{Voters: 1, Replicas: 1}}
		p.Steps = []Step{RestartAll, RestartAll, ScaleUp}
		require.NoError(t, Run(p, RunOptions{}).Violation, "seed %d", seed)
	}
}

func TestASoleVoteIsHandedOnWhileItsHoldersStop(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		p := Plan{Seed: seed, Founding: ByName, Service: Service{Voters: 1, Replicas: 5}, Steps: []Step{ScaleDown}}
		require.NoError(t, Run(p, RunOptions{}).Violation, "seed %d", seed)
	}
}

func TestRareDeployments(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a member is down while the cluster adopts Voters and grows": 2186,
		"a member is down while the last one restarts with Voters":   3055,
		"a sole voter restarts before its placed group's majority":   2566,
		"a placed group elects its leader after a full restart":      2613,
		"a leader stalls too briefly for the catalog to record it":   972,
		"the target of an operator's move restarts as the move ends": 203,
		"that target is ready again just before it has caught up":    795,
	} {
		require.NoError(t, Run(DrawDeployment(seed), RunOptions{}).Violation, name)
	}
}

func TestTheSameSeedGivesTheSameDeployment(t *testing.T) {
	for seed := uint64(13); seed <= 15; seed++ {
		p := DrawDeployment(seed)
		require.Equal(t, Run(p, RunOptions{}), Run(p, RunOptions{}), "seed %d", seed)
	}
}

func TestPlacementMeetsShortDisksAndAnOperatorsMoves(t *testing.T) {
	for i, step := range placements {
		p := Plan{Seed: *firstSeed + uint64(i), Founding: ByName, Service: Service{Voters: 3, Replicas: 3, Zones: i}}
		p.Steps = []Step{step, MoveByHand}
		require.NoError(t, Run(p, RunOptions{}).Violation, "%s, seed %d", step, p.Seed)
	}
}

func TestOldReplicasStayForCopiesThatTakeMinutes(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		p := Plan{Seed: *firstSeed, Founding: ByName, Service: Service{Voters: 3, Replicas: 3, InPlace: inPlace}}
		p.Steps = []Step{SlowBlueGreen}
		result := Run(p, RunOptions{})
		require.NoError(t, result.Violation, "in place: %t", inPlace)
		require.Positive(t, result.Reached[waitedForCopies])
	}
}
