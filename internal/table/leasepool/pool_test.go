package leasepool

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRowsWithManyDifferentTTLsKeepSharingLeases(t *testing.T) {
	var pool Pool
	first := pool.slotAt(0, time.Hour)
	for i := range time.Duration(1100) {
		pool.slotAt(0, i*time.Second)
	}
	require.Same(t, first, pool.slotAt(0, time.Hour))
	pool.slotAt(time.Hour/2, 2*time.Hour)
	require.Len(t, pool.slots, 2, "slots that have ended are forgotten")
}
