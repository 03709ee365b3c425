package fault

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAlarmChecksOnceForAllWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks atomic.Int64
		var broken atomic.Bool
		alarm := NewAlarm(time.Second, func() error {
			checks.Add(1)
			if broken.Load() {
				return io.EOF
			}
			return nil
		})
		wait := func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		ended := make(chan error)
		for range 100 {
			go func() { ended <- alarm.Guard(t.Context(), wait) }()
		}
		time.Sleep(1500 * time.Millisecond)
		checks.Store(0)
		time.Sleep(10 * time.Second)
		require.EqualValues(t, 10, checks.Load())

		broken.Store(true)
		began := time.Now()
		require.Equal(t, io.EOF, alarm.Guard(t.Context(), wait))
		require.Equal(t, time.Second, time.Since(began))
		for range 100 {
			require.Equal(t, io.EOF, <-ended)
		}
		checks.Store(0)
		time.Sleep(10 * time.Second)
		require.Zero(t, checks.Load())
	})
}
