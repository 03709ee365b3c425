package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// The test runs seeds until the situation has occurred, so it survives a change of what the seeds
// produce.
func TestReplicasStartFromCheckpoints(t *testing.T) {
	t.Parallel()
	const mostSeeds = 1000
	for seed := uint64(1); seed <= mostSeeds; seed++ {
		p := Draw(seed)
		if p.Checkpoints && !p.Model && p.Streams.Count > 0 && demand(t, seed).Reached.count[checkpointRestored] > 0 {
			return
		}
	}
	t.Fatalf("no state was restored from a checkpoint in %d seeds", mostSeeds)
}

func TestGroupsWithCheckpointsShrinkToOneVoter(t *testing.T) {
	t.Parallel()
	plansLeft := tier.Pick(4, 50)
	for seed := uint64(1); seed <= 50 && plansLeft > 0; seed++ {
		p := Draw(seed)
		if !p.Checkpoints || p.Nodes != 3 || p.Streams.Turnover {
			continue
		}
		plansLeft--
		p.MinorityFull = false // A full node may become the whole quorum.
		for i := range 8 {
			at := p.Length/2 + time.Duration(i)*p.Length/20
			p.Faults = append(p.Faults, Fault{Kind: DemoteNode, At: at, For: p.Length - at, Draw: seed + uint64(i)})
		}
		require.NoError(t, Run(p, RunOptions{}).Violation, "seed %d", seed)
	}
}

func TestCheckpointsLagAndHaveLaterCompactions(t *testing.T) {
	t.Parallel()
	const mostSeeds = 1000
	for seed := uint64(1); seed <= mostSeeds; seed++ {
		if p := Draw(seed); !p.Checkpoints || !p.holdsCommits() || p.History == 0 {
			continue
		}
		if count := demand(t, seed).Reached.count; count[checkpointLagged] > 0 && count[compactionStoredEarly] > 0 {
			return
		}
	}
	t.Fatalf("no checkpoint lagged behind a compaction in %d seeds", mostSeeds)
}
