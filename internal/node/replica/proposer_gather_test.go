package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/syncer"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// sharedSyncer is the leader of a group of three. Its last entry is durable but not committed, and
// was flushed together with another group.
type sharedSyncer struct {
	*handNode
	other *Replica
}

func newSharedSyncer(t *testing.T, ack model.Ack) *sharedSyncer {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	other, err := h.OpenGroup(config.GroupOptions{ID: 2, Name: "other", SegmentSize: 1 << 16})
	require.NoError(t, err)
	h.settle()
	s := &sharedSyncer{h, other.r}
	_, err = (&Group{h.r}).Append(t.Context(), AppendOptions{Ack: ack, Async: true}, []byte("first"))
	require.NoError(t, err)
	require.Equal(t, 1, s.runOwner())
	s.flushBoth()
	require.Zero(t, s.runOwner())
	return s
}

// flushBoth runs a turn of the syncer in which both groups have work.
func (s *sharedSyncer) flushBoth() {
	for _, r := range []*Replica{s.r, s.other} {
		r.writes.Submit(syncer.Batch{})
	}
	s.syncer.Loop.Turn()
}

func TestSmallBatchesWaitWhileGroupsShareFlushes(t *testing.T) {
	held := func(t *testing.T) *sharedSyncer {
		s := newSharedSyncer(t, model.AckQuorum)
		s.submit("x")
		require.Zero(t, s.runOwner())
		return s
	}
	t.Run("until the previous batch commits", func(t *testing.T) {
		s := held(t)
		s.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: s.r.roles.load().Term, Last: s.r.Ledger.Last()})
		require.Equal(t, 1, s.runOwner())
	})
	t.Run("until the batch is large", func(t *testing.T) {
		s := held(t)
		for range smallBatch - 1 {
			s.submit("x")
		}
		require.Equal(t, smallBatch, s.runOwner())
	})
	t.Run("until the syncer is idle", func(t *testing.T) {
		s := held(t)
		require.True(t, s.syncer.Loop.Ready())
		s.syncer.Loop.Turn()
		require.Equal(t, 1, s.runOwner())
	})
	t.Run("for a bounded number of flushes", func(t *testing.T) {
		s := held(t)
		for range holdTurns - 2 {
			s.flushBoth()
			require.Zero(t, s.runOwner())
		}
		s.flushBoth()
		require.Equal(t, 1, s.runOwner())
	})
	t.Run("but not after a batch that needs no quorum", func(t *testing.T) {
		s := newSharedSyncer(t, model.AckLeader)
		s.submit("x")
		require.Equal(t, 1, s.runOwner())
	})
}

// runOwner turns the Raft loop while it has been woken, and returns how many entries it appended.
func (h *handNode) runOwner() int {
	before := h.r.Ledger.Last().Index
	for owner := h.raftLoops[0].loop; owner.Ready(); {
		owner.Turn()
	}
	return int(h.r.Ledger.Last().Index - before)
}

// leaderWithBatch returns the leader of a group of three, whose last batch has four entries and is durable only here.
func leaderWithBatch(t *testing.T, g config.GroupOptions, ack model.Ack, roundTrips ...time.Duration) *handNode {
	h := newHandNode(t, 3, g)
	h.wire.RoundTrips = map[raft.NodeID]time.Duration{"n2": roundTrips[0], "n3": roundTrips[1]}
	h.lead()
	for range 4 {
		_, err := startAppend(&Group{h.r}, AppendOptions{Ack: ack}, []byte("first"))
		require.NoError(t, err)
	}
	require.Equal(t, 4, h.runOwner())
	h.settle()
	return h
}

func TestProposalsGatherWhileALargerBatchIsInFlight(t *testing.T) {
	t.Parallel()
	const near, far = 100 * time.Microsecond, 2 * time.Millisecond
	held := func(t *testing.T, g config.GroupOptions) *handNode {
		h := leaderWithBatch(t, g, model.AckQuorum, near, far)
		h.submit("x")
		require.Zero(t, h.runOwner())
		return h
	}
	commit := func(h *handNode) {
		h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: h.r.roles.load().Term, Last: h.r.Ledger.Last()})
		require.Zero(h.t, h.runOwner())
	}
	for _, g := range []config.GroupOptions{handStore(), nodetest.Log()} {
		t.Run("until it is applied in "+g.Name, func(t *testing.T) {
			h := held(t, g)
			commit(h)
			h.applier.loop.Turn()
			require.Equal(t, 1, h.runOwner())
		})
	}
	t.Run("until they are as many", func(t *testing.T) {
		h := held(t, handStore())
		for range 3 {
			h.submit("x")
		}
		require.Equal(t, 4, h.runOwner())
	})
	t.Run("for a tick if nothing is applied", func(t *testing.T) {
		h := held(t, handStore())
		commit(h)
		h.tick()
		require.True(t, h.r.proposals.Empty())
	})
	t.Run("until the leader is deposed", func(t *testing.T) {
		h := held(t, handStore())
		p := h.submit("y")
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: h.r.roles.load().Term + 1})
		require.Zero(t, h.runOwner())
		_, known, err := p.Poll()
		require.True(t, known)
		require.ErrorAs(t, err, new(*raft.NotLeaderError))
	})
	for name, h := range map[string]*handNode{
		"a distant quorum":         leaderWithBatch(t, handStore(), model.AckQuorum, far, far),
		"a near peer that is down": leaderWithBatch(t, handStore(), model.AckQuorum, 0, far),
		"a batch with AckLeader":   leaderWithBatch(t, nodetest.Log(), model.AckLeader, near, near),
	} {
		h.submit("x")
		require.Equal(t, 1, h.runOwner(), "a proposal waits for %s", name)
	}
}

func TestProposalsGatherWhileCallersWakeUp(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 1, handStore())
	h.lead()
	h.r.proposals.BeginWaking()
	for range largeBatch - 1 {
		h.submit("x")
	}
	require.Zero(t, h.runOwner())
	h.submit("x")
	require.Equal(t, largeBatch, h.runOwner())
	h.settle()

	h.submit("x")
	require.Zero(t, h.runOwner())
	h.r.proposals.EndWaking()
	require.Equal(t, 1, h.runOwner())
}
