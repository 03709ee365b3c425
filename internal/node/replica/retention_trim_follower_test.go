package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// follow has the leader of term 1 send n data entries, of which 16 fill a segment.
func (h *handNode) follow(n int, commit raft.Index) {
	h.t.Helper()
	m, records := h.appended(1, h.r.Ledger.Last().Index, commit, slices.Repeat([]raft.Kind{raft.KindData}, n)...)
	h.say(m, records...)
	h.settle()
}

// followUntilFull fills the disk, and has entries sent until one is refused.
func (h *handNode) followUntilFull(commit raft.Index) {
	h.t.Helper()
	h.disk.SetCapacity(h.disk.Used())
	for !h.r.space.refusesAppends.Load() {
		h.follow(1, commit)
	}
}

// hearBase lets time pass in which the leader's heartbeats say where its log begins.
func (h *handNode) hearBase(d time.Duration, base raft.Index) {
	h.t.Helper()
	for end := h.clock.Now + d; h.clock.Now < end; {
		s := h.r.roles.load()
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: s.Leader, Term: s.Term,
			Prev: raft.EntryID{Index: base, Term: 1}})
		h.tick()
		h.settle()
	}
	require.NoError(h.t, h.r.roles.load().Err)
}

// A follower without space can't append the trim entry that would make some. It removes what its
// leader has removed, whatever waits for the disk meanwhile.
func TestAFullFollowerTrimsToItsLeadersBase(t *testing.T) {
	t.Parallel()
	blockWrite := func(h *handNode) {
		h.disk.SetCapacity(h.disk.Used())
		h.follow(30, 100)
		require.True(h.t, h.r.space.writeBlocked.Load())
		h.pass(markTicks * h.Opts.TickInterval) // the update of the durable mark waits, too
	}
	for name, fill := range map[string]func(h *handNode){
		"entries are refused": func(h *handNode) { h.followUntilFull(100) },
		"a write waits":       blockWrite,
		"a truncation waits": func(h *handNode) {
			blockWrite(h)
			m, records := h.appended(2, 110, 100, raft.KindEmpty)
			h.say(m, records...)
			h.settle()
			require.EqualValues(h.t, 111, h.r.Ledger.Last().Index)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHandNode(t, 3, nodetest.Log())
			h.follow(100, 100)
			fill(h)
			base := h.r.driver.retention.segmentAt(5*h.r.opts.SegmentSize) - 1
			h.hearBase(2*time.Second, base)
			require.Equal(t, base, h.r.Ledger.BaseID().Index)
			full, _ := (&Group{h.r}).NoSpace()
			require.False(t, full)

			last := h.r.Ledger.Last()
			m, records := h.appended(last.Term, last.Index, 100, raft.KindData)
			h.say(m, records...)
			h.settle()
			require.EqualValues(t, last.Index+1, h.r.progress.synced.Load())
		})
	}
}

// The switch to a snapshot waits behind a write that has no space, and the trim does not.
func TestAFullFollowerTrimsAheadOfAnInstallation(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, nodetest.Log())
	h.follow(100, 100)
	h.disk.SetCapacity(h.disk.Used())
	h.follow(60, 100)
	require.True(t, h.r.space.writeBlocked.Load())
	h.disk.SetCapacity(h.disk.Used() + 48<<10) // enough for an empty log, and not for the write
	base := raft.Base{ID: raft.EntryID{Index: 1000, Term: 1}, Position: 1 << 24, Configuration: h.Opts.Members()}
	h.say(raft.Message{Type: raft.MsgSnapshot, From: "n3", Term: 1, Image: &raft.SnapshotMeta{Base: base}})
	h.settle()
	require.True(t, h.r.snapshots.installing.Load())
	h.hearBase(2*time.Second, base.ID.Index)
	require.Equal(t, base.ID, h.r.Ledger.BaseID())
}

// A follower has no space to restart its log at the leader's base until it has trimmed its old log.
func TestAFullFollowerTrimsAfterAFailedInstallation(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, nodetest.Log())
	h.follow(100, 100)
	h.followUntilFull(100)
	base := raft.Base{ID: raft.EntryID{Index: 1000, Term: 1}, Position: 1 << 24, Configuration: h.Opts.Members()}
	offer := func() {
		h.say(raft.Message{Type: raft.MsgSnapshot, From: "n3", Term: 1, Image: &raft.SnapshotMeta{Base: base}})
		h.settle()
	}
	offer()
	require.Zero(t, h.r.Ledger.BaseID().Index)
	h.disk.SetCapacity(h.disk.Used()) // others take what was freed
	h.hearBase(2*time.Second, base.ID.Index)
	offer()
	require.Equal(t, base.ID, h.r.Ledger.BaseID())
}

// The leader's base says nothing of entries that are not known to be the leader's.
func TestAFullFollowerKeepsWhatIsNotCommitted(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, nodetest.Log())
	h.follow(100, 40)
	h.followUntilFull(40)
	h.hearBase(2*time.Second, 1000)
	require.Equal(t, h.r.driver.retention.segmentAt(2*h.r.opts.SegmentSize)-1, h.r.Ledger.BaseID().Index)
	require.Less(t, h.r.Ledger.BaseID().Index, raft.Index(40))
}

// A store without a snapshot needs all of its log.
func TestAFullFollowerKeepsWhatItsMachineNeeds(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, handStore())
	h.follow(100, 100)
	h.followUntilFull(100)
	h.hearBase(2*time.Second, 90)
	require.Zero(t, h.r.Ledger.BaseID().Index)
}

// Trims that free nothing keep no loop busy, and don't pile up behind a write that waits for space.
func TestTrimsInVainLeaveNothingQueued(t *testing.T) {
	t.Parallel()
	// roomAfter returns how many more batches fit the syncer's queue after some rounds of trims.
	roomAfter := func(more, rounds int) int {
		h := newHandNode(t, 3, nodetest.Log())
		h.follow(100, 5)
		h.disk.SetCapacity(h.disk.Used())
		for !h.r.space.full.Load() {
			h.follow(more, 5)
		}
		require.Equal(t, more > 1, h.r.space.writeBlocked.Load())
		for range rounds {
			h.hearBase(2*time.Second, 90)
		}
		require.Zero(t, h.r.Ledger.BaseID().Index)
		return fillQueue(h.r.writes)
	}
	for _, more := range []int{1, 30} { // entries that fit the prepared space, and that don't
		room := roomAfter(more, 1)
		require.Positive(t, room)
		require.Equal(t, room, roomAfter(more, 2))
	}
}
