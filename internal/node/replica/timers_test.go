package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestOwnerTurnsWhenSomethingIsDue: a follower that hears its leader, with nothing else to do, has
// its Raft loop turn for the heartbeats and for little more; when the leader falls silent, it asks for
// an election as soon as one that is ticked all the time would.
func TestOwnerTurnsWhenSomethingIsDue(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16})
	h.settle()
	woken, settled := 0, false
	pass := func(heartbeat bool) {
		h.clock.Now += h.Opts.TickInterval
		if heartbeat {
			h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: 1, Round: 1})
			h.settle()
		}
		h.runTick()
		if h.raftLoops[0].loop.Ready() {
			woken++
		}
		require.False(t, h.snapshots.loop.Ready(), "it has nothing to do")
		h.settle()
		settled = settled || h.r.driver.writer.markCurrent
	}
	for tick := range 4 * markTicks {
		pass(tick%7 == 0)
	}
	require.True(t, settled, "the mark of an idle ledger was not brought up to date")
	require.Less(t, woken, 4*markTicks/4, "the owner was woken for nothing")
	require.EqualValues(t, "n2", h.r.roles.load().Leader)

	waited := 0
	for h.r.roles.load().Role == raft.Follower {
		pass(false)
		waited++
		require.LessOrEqual(t, waited, 101, "no election within twice the timeout")
	}
	require.GreaterOrEqual(t, waited, 49)
}

// TestADueReplicaLeavesNothingBehind: the turn that a replica gets because something is due takes
// in as much as any, and the rest is not forgotten.
func TestADueReplicaLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 1, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 16 << 20})
	h.settle()
	for h.r.roles.load().Role != raft.Leader {
		h.tick()
		h.settle()
	}
	body := make([]byte, turnBytes/4)
	for range 6 {
		_, err := h.r.proposals.Push(h.r.Node.pendings.Get(raft.KindData, body, ledger.BodyChecksum(body)))
		require.NoError(t, err)
	}
	h.r.driver.nextTimerAt = h.clock.Monotonic()
	h.raftLoops[0].timerDue.Store(true)
	h.raftLoops[0].loop.Turn()
	require.True(t, h.r.proposals.Empty(), "the second turn has not come")
}

// Over a slow line a majority takes long for what it acknowledges in the end.
func TestALeaderWaitsForSlowAcknowledgementsAsLongAsItIsTold(t *testing.T) {
	h := &handNode{t: t, disk: disk.New(1), clock: &nodetest.Clock{}, commitTimeout: 3 * time.Second}
	h.open(3, nodetest.Log(), false)
	h.lead()
	h.submit("x")
	alive := func(d time.Duration) {
		for end := h.clock.Now + d; h.clock.Now < end; {
			for _, id := range []raft.NodeID{"n2", "n3"} {
				h.say(raft.Message{Type: raft.MsgHeartbeatResp, From: id, Term: h.r.roles.load().Term, Round: 1})
			}
			h.tick()
			h.settle()
		}
	}
	alive(2800 * time.Millisecond)
	require.Equal(t, raft.Leader, h.r.roles.load().Role)
	alive(400 * time.Millisecond)
	require.NotEqual(t, raft.Leader, h.r.roles.load().Role)
}
