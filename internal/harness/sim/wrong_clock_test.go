package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestOneWrongClockDoesNotMoveTheLogsTime(t *testing.T) {
	t.Parallel()
	seeds := uint64(4)
	if tier.Long {
		seeds = 200
	}
	for seed := uint64(1); seed <= seeds; seed++ {
		require.NoError(t, Run(DrawWithWrongClock(seed), RunOptions{}).Violation, "replay with -clocks -seed %d", seed)
	}
}
