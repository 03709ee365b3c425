package memlimit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheAddressSpaceLimitsOnlyA32BitProcess(t *testing.T) {
	for limit, want := range map[int64]int64{0: 2 << 30, 1 << 30: 1 << 30, 8 << 30: 2 << 30} {
		require.Equal(t, want, addressable(limit, 32))
		require.Equal(t, limit, addressable(limit, 64))
	}
}
