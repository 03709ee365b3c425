package txscope

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPanicsLeaveNothingBehind(t *testing.T) {
	var table attemptTable
	for range 100 {
		require.Panics(t, func() {
			defer func() {
				other := table.add(new(Attempt))
				defer table.remove(other, true)
				require.Nil(t, table.enclosing(&Attempt{ticket: table.tickets}), "the frames of the panic match no attempt")
			}()
			_ = table.call(new(Attempt), func() error { panic("bug") })
		})
	}
	require.Empty(t, table.byNumber)
	require.Zero(t, table.attempts.Len())
	require.Len(t, table.free, 1)
}
