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

func TestTheSameSeedGivesTheSameDeployment(t *testing.T) {
	for seed := uint64(13); seed <= 15; seed++ {
		p := DrawDeployment(seed)
		require.Equal(t, Run(p, RunOptions{}), Run(p, RunOptions{}), "seed %d", seed)
	}
}
