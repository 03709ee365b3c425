package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

const month = 30 * 24 * time.Hour

// restart closes the only node and opens it again as the leader.
func (h *handNode) restart(g config.GroupOptions) {
	h.t.Helper()
	require.NoError(h.t, h.Close())
	h.open(1, g, false)
	h.lead()
}

// Whatever the time of day does, entries stay for KeepFor, and are removed after it.
func TestWrongClockDoesNotShortenRetention(t *testing.T) {
	t.Parallel()
	// Each case lists the clock's error during three writes and after the restart.
	for name, errors := range map[string][4]time.Duration{
		"ahead for one append":      {0, month, 0, 0},
		"ahead from the last write": {0, 0, month, month},
		"ahead from the start":      {month, month, 0, 0},
		"behind and then corrected": {-month, -month, 0, 0},
		"ahead after the restart":   {0, 0, 0, month},
		"behind after the restart":  {0, 0, 0, -month},
		"further ahead each time":   {0, month, 2 * month, 3 * month},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := nodetest.Log()
			g.KeepFor = 72 * time.Hour
			h := newHandNode(t, 1, g)
			setError := func(step int) { h.clock.Ahead = 12*month + errors[step] }
			setError(0)
			h.lead()
			h.fillSegments(4)
			setError(1)
			h.submit("x")
			h.settle()
			setError(2)
			h.fillSegments(1)
			require.EqualValues(t, 1, h.first(), "before the restart")
			setError(3)
			h.restart(g)
			require.EqualValues(t, 1, h.first(), "after the restart")
			h.clock.Now += g.KeepFor - time.Hour
			require.EqualValues(t, 1, h.first(), "an hour before the entries are old enough")
			h.clock.Now += time.Hour
			require.Greater(t, h.first(), raft.Index(1))
		})
	}
}

// A node that takes over does not derive ages from the timestamps of earlier leaders.
func TestNewLeaderWithAnotherClockKeepsYoungEntries(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.KeepFor = 72 * time.Hour
	h := newHandNode(t, 3, g)
	for range 60 {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last, raft.KindData)
		h.say(m, records...)
		h.settle()
	}
	h.clock.Ahead = month
	h.lead()
	require.LessOrEqual(t, h.r.driver.retention.limit(diskUse{}), raft.Index(1))
	require.NoError(t, h.Close())
	h.open(3, g, false)
	require.LessOrEqual(t, h.r.driver.retention.limit(diskUse{}), raft.Index(1), "after a restart")
}

// A node that restarts more often than KeepFor still removes old entries, and no younger ones.
func TestAgesAddUpOverRestarts(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*handNode){
		"closed": func(*handNode) {},
		"killed": func(h *handNode) {
			h.first()
			h.disk = h.disk.Clone() // Close writes to the other one
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := nodetest.Log()
			g.KeepFor = 70 * time.Hour
			h := newHandNode(t, 1, g)
			h.lead()
			h.fillSegments(4)
			young := h.r.Ledger.Last().Index + 1
			for day := range 3 {
				require.EqualValues(t, 1, h.first(), "after %d days", day)
				h.clock.Now += 24 * time.Hour
				h.fillSegments(3)
				stop(h)
				h.clock = &nodetest.Clock{} // a new process has a new monotonic clock
				h.restart(g)
			}
			require.Greater(t, h.first(), raft.Index(1))
			require.LessOrEqual(t, h.first(), young)
		})
	}
}

// A follower that gets no entries records their ages too, as it may lead after its next start.
func TestIdleFollowerRecordsAges(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.KeepFor = time.Hour
	h := newHandNode(t, 3, g)
	for range 60 {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last, raft.KindData)
		h.say(m, records...)
		h.settle()
	}
	h.clock.Now += g.KeepFor
	h.first()
	h.disk = h.disk.Clone()
	h.open(3, g, false)
	require.Greater(t, h.r.driver.retention.limit(diskUse{}), raft.Index(1))
}
