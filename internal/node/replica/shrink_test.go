package replica

import (
	"math"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestACollectionIsForcedOnlyForMuchMemory(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	require.True(t, worthCollecting(math.MaxUint64))
	require.False(t, worthCollecting(minCollectBytes-1))
	debug.SetGCPercent(-1)
	require.False(t, worthCollecting(math.MaxUint64), "the program has turned collections off")
}
