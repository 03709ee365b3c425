//go:build unix

package serve

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/process"
)

func TestAStalledLoopWithholdsHeartbeatsExceptDuringShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var stalled, beats atomic.Int64
		loops := func() []process.LoopState {
			return []process.LoopState{{Name: "ticker"}, {Name: "syncer", Stalled: time.Duration(stalled.Load())}}
		}
		beatsPerMinute := func(stall time.Duration) int {
			stalled.Store(int64(stall))
			time.Sleep(time.Minute)
			synctest.Wait()
			return int(beats.Swap(0))
		}
		stopping := make(chan struct{})
		stop := startHeartbeat(time.Minute, loops, stopping, func() { beats.Add(1) })
		defer stop()
		require.Equal(t, 4, beatsPerMinute(0))
		require.Zero(t, beatsPerMinute(time.Minute))
		require.Equal(t, 4, beatsPerMinute(0), "the loop has resumed")
		close(stopping)
		require.Equal(t, 4, beatsPerMinute(time.Minute))
	})
}

func TestTheWatchdogNeedsAValidTimeoutForThisProcess(t *testing.T) {
	t.Parallel()
	timeout := func(micros, pid string) time.Duration {
		env := map[string]string{"WATCHDOG_USEC": micros, "WATCHDOG_PID": pid}
		return watchdogTimeout(func(key string) string { return env[key] })
	}
	require.Equal(t, time.Minute, timeout("60000000", ""))
	require.Equal(t, time.Minute, timeout("60000000", fmt.Sprint(os.Getpid())))
	require.Zero(t, timeout("60000000", fmt.Sprint(os.Getppid())))
	for _, micros := range []string{"", "0", "-1", "1m", "9223372036854775807", "18446744073709551615"} {
		require.Zero(t, timeout(micros, ""), micros)
	}
}
