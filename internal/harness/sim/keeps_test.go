package sim

import (
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// The test runs seeds until each situation has occurred, so it survives a change of what the seeds
// produce.
func TestPutsKeepValuesAndLeases(t *testing.T) {
	t.Parallel()
	const mostPlans = 30
	leastPlans := tier.Pick(1, 3)
	kept, missing, plans := false, false, 0
	for seed := uint64(1); plans < leastPlans || !kept || !missing; seed++ {
		if !Draw(seed).Keeps {
			continue
		}
		if plans++; plans > mostPlans {
			t.Fatalf("in %d plans: a lease was kept: %v, a key was missing: %v", mostPlans, kept, missing)
		}
		reached := demand(t, seed).Reached
		kept, missing = kept || reached.count[leaseKept] > 0, missing || reached.count[keptKeyMissing] > 0
	}
}
