package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestSlowDisksElectAndKeepLeaders(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= tier.Pick[uint64](6, 40); seed++ {
		out := Run(DrawSlowDisks(seed), RunOptions{})
		require.NoError(t, out.Violation, "replay it by: go run ./internal/harness/sim/cmd/sim -disks -seed %d", seed)
	}
}
