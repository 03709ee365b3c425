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

func TestTheSameSeedGivesTheSameDeployment(t *testing.T) {
	for seed := uint64(13); seed <= 15; seed++ {
		p := DrawDeployment(seed)
		require.Equal(t, Run(p, RunOptions{}), Run(p, RunOptions{}), "seed %d", seed)
	}
}
