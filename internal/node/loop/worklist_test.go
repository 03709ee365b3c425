package loop

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAnItemIsListedOnceUntilItIsTaken(t *testing.T) {
	var listed [3]atomic.Bool
	l := New("test", time.Second, func() bool { return false }, nil)
	w := NewWorklist(l, func(i int) *atomic.Bool { return &listed[i] })
	for _, i := range []int{2, 0, 2} {
		w.Add(i)
	}
	require.True(t, l.Ready())
	require.Equal(t, []int{2, 0}, w.Take())
	w.Add(2)
	require.Equal(t, []int{2}, w.Take())
}
