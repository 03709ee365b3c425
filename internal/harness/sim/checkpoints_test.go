package sim

import "testing"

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
