package rpc

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestEachReasonIsWarnedOfOnce in a while, and only so many of them for a host.
func TestEachReasonIsWarnedOfOnce(t *testing.T) {
	t.Parallel()
	var w Warnings
	now := time.Now()
	for i := range 2 * maxWarnings {
		require.Equal(t, i < maxWarnings, w.due("a", fmt.Sprint(i), now))
		require.False(t, w.due("a", fmt.Sprint(i), now.Add(warnInterval-1)))
	}
	for i := 1; i <= maxWarned; i++ {
		require.Equal(t, i < maxWarned, w.due(fmt.Sprint(i), "0", now))
	}
	require.True(t, w.due("a", "0", now.Add(warnInterval)))
	require.True(t, w.due("b", "0", now.Add(warnInterval)))
}
