package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// pausingMaintainer returns an entry that holds the time. The process pauses once, between its
// reading of the clock and its return.
type pausingMaintainer struct {
	h     *handNode
	pause time.Duration
	calls int
}

func (*pausingMaintainer) Urgent() bool { return false }

func (m *pausingMaintainer) Maintain(clock model.Clock, _ bool) ([]byte, time.Duration) {
	m.calls++
	entry := []byte(time.Duration(clock.Monotonic()).String())
	m.h.clock.Now += m.pause
	m.pause = 0
	return entry, time.Hour
}

// TestTheTimeInAnEntryIsNotOld: a Maintainer's entry is not queued after proposals that callers
// made while the process was paused.
func TestTheTimeInAnEntryIsNotOld(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	last := h.r.Ledger.Last().Index
	m := &pausingMaintainer{h: h, pause: time.Second}
	(&Group{h.r}).Maintain(m)
	h.settle()
	require.Equal(t, last, h.r.Ledger.Last().Index, "the entry was a second old")
	h.tick()
	h.settle()
	require.Equal(t, 2, m.calls)
	require.Equal(t, last+1, h.r.Ledger.Last().Index)
}

// roleMaintainer notes what it was told last, and wants nothing for an hour.
type roleMaintainer struct{ leads bool }

func (*roleMaintainer) Urgent() bool { return false }

func (m *roleMaintainer) Maintain(_ model.Clock, leads bool) ([]byte, time.Duration) {
	m.leads = leads
	return nil, time.Hour
}

// TestANewLeaderMaintainsAtOnce: the time until then does not count for leases.
func TestANewLeaderMaintainsAtOnce(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	m := &roleMaintainer{}
	(&Group{h.r}).Maintain(m)
	h.settle()
	require.False(t, m.leads)
	h.lead()
	require.True(t, m.leads)
}

// TestEachMaintainerHasItsOwnEntryInFlight: one entry is not dropped because of the other's.
func TestEachMaintainerHasItsOwnEntryInFlight(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	last := h.r.Ledger.Last().Index
	g, first, second := &Group{h.r}, &pausingMaintainer{h: h}, &pausingMaintainer{h: h}
	g.Maintain(first)
	g.MaintainAlso(second)
	require.Same(t, second, g.MaintainAlso(first))
	h.settle()
	require.Equal(t, last+2, h.r.Ledger.Last().Index)
	first.calls, second.calls = 0, 0
	g.MaintainNow()
	h.settle()
	require.Equal(t, []int{1, 1}, []int{first.calls, second.calls})
	require.Equal(t, last+2, h.r.Ledger.Last().Index, "neither entry is committed yet")
}

// leaseMaintainer stands for a store with a long lease. work is the index of its last write.
type leaseMaintainer struct{ work raft.Index }

func (*leaseMaintainer) Urgent() bool { return false }

func (*leaseMaintainer) Maintain(model.Clock, bool) ([]byte, time.Duration) {
	return nil, 200 * time.Millisecond
}

func (m *leaseMaintainer) Upkeep() (raft.Index, bool) { return m.work, true }

func TestAStoreWithALeaseIsQuietSoonAfterAnIsolatedWrite(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	g, m := &Group{h.r}, &leaseMaintainer{}
	g.Maintain(m)
	quietAfter := func(d time.Duration) bool {
		for range d / h.Opts.TickInterval {
			h.tick()
			h.settle()
		}
		return h.r.status.quiet.Load()
	}
	write := func() {
		_, err := startAppend(g, AppendOptions{}, nil)
		require.NoError(t, err)
		h.settle()
		m.work = h.r.Ledger.Last().Index
	}
	require.True(t, quietAfter(h.Opts.QuietAfter+time.Second))

	write()
	require.False(t, quietAfter(h.Opts.QuietAfter/20))
	require.True(t, quietAfter(h.Opts.QuietAfter/5))

	write() // It follows the last one too closely to be isolated.
	require.False(t, quietAfter(h.Opts.QuietAfter*9/10))
	require.True(t, quietAfter(h.Opts.QuietAfter/5))
}
