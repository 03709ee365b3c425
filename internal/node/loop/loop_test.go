package loop

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestALoopIsCountedOnceUntilItTurns(t *testing.T) {
	var woken atomic.Int64
	more := true
	l := New("test", time.Second, func() bool { return more }, &woken)
	require.False(t, l.Ready())
	l.Notify()
	l.Notify()
	require.EqualValues(t, 1, woken.Load())
	require.True(t, l.Turn())
	require.True(t, l.Ready(), "work remains")
	more = false
	require.False(t, l.Turn())
	require.False(t, l.Ready())
	require.Zero(t, woken.Load())
}

func TestALoopThatStopsLeavesNothingQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue Mailbox[int]
		var taken []int
		l := New("test", time.Second, func() bool {
			taken = append(taken, queue.Take()...)
			return false
		}, nil)
		stop := make(chan struct{})
		var running sync.WaitGroup
		running.Go(func() { l.Run(stop, nil) })
		synctest.Wait()
		queue.Push(7) // without a wake
		close(stop)
		running.Wait()
		require.Equal(t, []int{7}, taken)
	})
}
