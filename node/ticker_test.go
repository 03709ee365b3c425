package node

import (
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
)

// bubbleClock is the virtual time of testing/synctest.
type bubbleClock struct{}

func (bubbleClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Now().UnixNano()) }
func (bubbleClock) Wall() int64               { return time.Now().UnixNano() }

func TestTickerSleepsUntilTheFirstTickThatIsNeeded(t *testing.T) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		opts := Options{Clock: bubbleClock{}}
		opts.setDefaults()
		k := newTicker(&opts)
		k.wakeAtNextTick() // ignored before the start
		woken := k.start()
		in := func(d time.Duration) { k.wakeBy(opts.Clock.Monotonic().Add(d)) }
		sleeps := func(ticks int, d time.Duration, during func()) {
			t.Helper()
			began := time.Now()
			during()
			<-woken
			require.Equal(t, ticks, k.next())
			require.Equal(t, d, time.Since(began))
		}
		sleeps(1, 10*ms, func() {})
		sleeps(7, 70*ms, func() {})
		sleeps(7, 70*ms, func() { k.wakeBy(raft.Forever - 1) })
		sleeps(3, 30*ms, func() { in(50 * ms); in(21 * ms); in(40 * ms) })
		sleeps(3, 30*ms, func() { in(30 * ms) })
		sleeps(1, 10*ms, func() { in(-time.Hour) })
		sleeps(5, 50*ms, func() { time.Sleep(42 * ms); k.wakeAtNextTick() })

		// A process that was stopped counts one sleep at most, and stays in step.
		sleeps(7, 1003*ms, func() { time.Sleep(1003 * ms); k.wakeAtNextTick() })
		sleeps(7, 67*ms, func() {})
	})
}

// periodicMaintainer counts its calls and asks for the next one after period.
type periodicMaintainer struct {
	period time.Duration
	calls  atomic.Int64
}

func (*periodicMaintainer) Urgent() bool { return false }

func (m *periodicMaintainer) Maintain(Clock, bool) ([]byte, time.Duration) {
	m.calls.Add(1)
	return nil, m.period
}

func TestIdleNodeSkipsTicksButKeepsItsTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := Open(Options{Dir: "data", ID: "n1", FS: disk.New(1), Clock: bubbleClock{}, QuietAfter: time.Second,
			Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
		require.NoError(t, err)
		defer n.Close()
		g, err := n.OpenGroup(handLog())
		require.NoError(t, err)
		time.Sleep(3*time.Second + time.Millisecond)

		wakeUps, before := 0, n.ticks.Load()
		for range 70 {
			ticks := n.ticks.Load()
			if time.Sleep(n.opts.TickInterval); n.ticks.Load() != ticks {
				wakeUps++
			}
		}
		require.Equal(t, 10, wakeUps)
		require.EqualValues(t, 70, n.ticks.Load()-before, "skipped ticks count")

		m := &periodicMaintainer{period: 20 * time.Millisecond}
		g.Maintain(m)
		time.Sleep(time.Second)
		calls := m.calls.Load()
		time.Sleep(time.Second)
		require.EqualValues(t, 50, m.calls.Load()-calls, "a timer waited for the end of a sleep")
	})
}
