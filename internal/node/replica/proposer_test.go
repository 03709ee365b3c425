package replica

import (
	"testing"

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

// runOwner turns the Raft loop while it has been woken, and returns how many entries it appended.
func (s *sharedSyncer) runOwner() int {
	before := s.r.Ledger.Last().Index
	for owner := s.raftLoops[0].loop; owner.Ready(); {
		owner.Turn()
	}
	return int(s.r.Ledger.Last().Index - before)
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
