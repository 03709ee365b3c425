package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// followFor lets time pass on a follower. Every 100 ms it gets one entry, and a heartbeat which says
// that the leader has committed the index that leaderCommit returns.
func (h *handNode) followFor(d time.Duration, leaderCommit func(last raft.Index) raft.Index) {
	for range d / (100 * time.Millisecond) {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last+1, raft.KindEmpty)
		h.say(m, records...)
		h.settle()
		h.r.lag.noteHeartbeat(&raft.Message{Term: 1, Commit: last + 1,
			Hint: raft.EntryID{Index: leaderCommit(last + 1)}})
		h.pass(100 * time.Millisecond)
	}
}

// A follower that makes progress is behind as long as it takes more than 3 s to get an entry.
func TestAFollowerIsBehindUntilItHasCaughtUp(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	g := &Group{h.r}
	ahead := func(n raft.Index) func(raft.Index) raft.Index {
		return func(last raft.Index) raft.Index { return last + n }
	}
	for range 10 {
		h.followFor(time.Second, ahead(20))
		require.NoError(t, g.KeepingUp(), "it lags by 2 s")
	}
	h.followFor(6*time.Second, ahead(50))
	for range 100 {
		require.ErrorIs(t, g.KeepingUp(), ErrBehind, "it lags by 5 s")
		h.followFor(100*time.Millisecond, ahead(50))
	}
	h.followFor(5*time.Second, ahead(0))
	require.NoError(t, g.KeepingUp())
}

// A leader of an older release does not say how much it has committed.
func TestAFollowerWhoseWriteWaitsForSpaceIsBehind(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	g := &Group{h.r}
	h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "*.seg", Err: fs.ErrNoSpace})
	m, records := h.appended(1, 0, 0, raft.KindData)
	h.say(m, records...)
	h.settle()
	h.pass(1500 * time.Millisecond)
	_, behind := g.NoSpace()
	require.True(t, behind)
	h.pass(3 * time.Second)
	require.ErrorIs(t, g.KeepingUp(), ErrBehind)
}
