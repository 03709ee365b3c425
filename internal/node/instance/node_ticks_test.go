package instance

import (
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// periodicMaintainer counts its calls and asks for the next one after period.
type periodicMaintainer struct {
	period time.Duration
	calls  atomic.Int64
}

func (*periodicMaintainer) Urgent() bool { return false }

func (m *periodicMaintainer) Maintain(model.Clock, bool) ([]byte, time.Duration) {
	m.calls.Add(1)
	return nil, m.period
}

func TestIdleNodeSkipsTicksButKeepsItsTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := Open(config.Options{Dir: "data", ID: "n1", FS: disk.New(1), Clock: nodetest.BubbleClock{},
			QuietAfter: time.Second,
			Logger:     slog.New(slog.NewTextHandler(io.Discard, nil))})
		require.NoError(t, err)
		defer n.Close()
		g, err := n.OpenGroup(nodetest.Log())
		require.NoError(t, err)
		time.Sleep(3*time.Second + time.Millisecond)

		wakeUps, before := 0, n.CurrentTick()
		for range 70 {
			ticks := n.CurrentTick()
			if time.Sleep(n.Opts.TickInterval); n.CurrentTick() != ticks {
				wakeUps++
			}
		}
		require.Equal(t, 10, wakeUps)
		require.EqualValues(t, 70, n.CurrentTick()-before, "skipped ticks count")

		m := &periodicMaintainer{period: 20 * time.Millisecond}
		g.Maintain(m)
		time.Sleep(time.Second)
		calls := m.calls.Load()
		time.Sleep(time.Second)
		require.EqualValues(t, 50, m.calls.Load()-calls, "a timer waited for the end of a sleep")
	})
}
