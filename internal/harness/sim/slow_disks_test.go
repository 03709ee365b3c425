package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestSlowDisksElectAndKeepLeaders(t *testing.T) {
	t.Parallel()
	// In these, slow voters elect leaders around a checkpoint of their journals.
	seeds := []uint64{13, 114, 118, 198, 680, 889, 976, 992}
	for seed := range tier.Pick[uint64](6, 40) {
		seeds = append(seeds, seed+1)
	}
	for _, seed := range seeds {
		out := Run(DrawSlowDisks(seed), RunOptions{})
		require.NoError(t, out.Violation, "replay it by: go run ./internal/harness/sim/cmd/sim -disks -seed %d", seed)
	}
}
