package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestOperationsCompleteOnDistantAndSlowLinks(t *testing.T) {
	t.Parallel()
	var reached Reached
	kinds := map[string]bool{}
	for seed := uint64(1); seed <= 40; seed++ {
		p := DrawNetwork(seed)
		isNew := func(s NetworkStep) bool { return !kinds[s.Kind] }
		if tier.Pick(!slices.ContainsFunc(p.Network.Steps, isNew), false) {
			continue // The default tier runs each kind of step once.
		}
		out := Run(p, RunOptions{})
		require.NoError(t, out.Violation, "replay it by: go run ./internal/harness/sim/cmd/sim -network -seed %d", seed)
		reached.Merge(&out.Reached)
		for _, s := range p.Network.Steps {
			kinds[s.Kind] = true
		}
	}
	require.Len(t, kinds, len(networkSteps), "kinds of steps: %v", kinds)
	require.NotZero(t, reached.count[snapshotInstalled])
	require.NotZero(t, reached.count[writeForwarded])
}

func TestNetworkPlanIsReplayedFromItsWord(t *testing.T) {
	t.Parallel()
	p := DrawNetwork(1)
	got, err := DecodePlan(p.Encode())
	require.NoError(t, err)
	require.Equal(t, p, got)
	require.Equal(t, Run(p, RunOptions{}).Hash, Run(got, RunOptions{}).Hash)

	p.Network.Paths[0][1].BytesPerSecond = 0
	_, err = DecodePlan(p.Encode())
	require.ErrorContains(t, err, "a bandwidth from n1 to n2")
}
