package process

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestTickerSleepsUntilTheFirstTickThatIsNeeded(t *testing.T) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		opts := config.Options{Clock: nodetest.BubbleClock{}}
		opts.SetDefaults()
		k := newTicker(&opts)
		k.WakeAtNextTick() // ignored before the start
		woken := k.Start()
		in := func(d time.Duration) { k.WakeBy(opts.Clock.Monotonic().Add(d)) }
		sleeps := func(ticks int, d time.Duration, during func()) {
			t.Helper()
			began := time.Now()
			during()
			<-woken
			require.Equal(t, ticks, k.Next())
			require.Equal(t, d, time.Since(began))
		}
		sleeps(1, 10*ms, func() {})
		sleeps(7, 70*ms, func() {})
		sleeps(7, 70*ms, func() { k.WakeBy(raft.Forever - 1) })
		sleeps(3, 30*ms, func() { in(50 * ms); in(21 * ms); in(40 * ms) })
		sleeps(3, 30*ms, func() { in(30 * ms) })
		sleeps(1, 10*ms, func() { in(-time.Hour) })
		sleeps(5, 50*ms, func() { time.Sleep(42 * ms); k.WakeAtNextTick() })

		// A process that was stopped counts one sleep at most, and stays in step.
		sleeps(7, 1003*ms, func() { time.Sleep(1003 * ms); k.WakeAtNextTick() })
		sleeps(7, 67*ms, func() {})
	})
}
