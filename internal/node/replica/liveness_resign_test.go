package replica

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// recorder is a transport that keeps what is sent and brings nothing.
type recorder struct {
	nodetest.Transport
	sent []raft.Message
}

func (s *recorder) Send(to raft.NodeID, _ transport.Class, frames []transport.Frame) error {
	for _, f := range frames {
		if f.Kind != transport.KindMessages {
			continue
		}
		for r := raftwire.NewMessageReader("n1", to, f.Head, bytes.Join(f.Body, nil)); r.Next(); {
			s.sent = append(s.sent, *r.Message())
		}
	}
	return nil
}

// transfers are the nodes that were told to take over.
func (s *recorder) transfers() (to []raft.NodeID) {
	for _, m := range s.sent {
		if m.Type == raft.MsgTransfer {
			to = append(to, m.To)
		}
	}
	return to
}

// newRecordedLeader is a leader of three, whose messages are kept.
func newRecordedLeader(t *testing.T) (*handNode, *recorder) {
	h := newHandNode(t, 3, nodetest.Log())
	s := &recorder{}
	h.Links.Transport = s
	h.lead()
	return h, s
}

// A leader whose replica stops names its successor. Otherwise the others would notice only after a
// long silence.
func TestAStoppedLeaderNamesItsSuccessor(t *testing.T) {
	h, s := newRecordedLeader(t)
	term := h.r.roles.load().Term
	h.r.fail(errors.New("the flush has failed"))
	h.settle()
	require.Equal(t, []raft.NodeID{"n2"}, s.transfers(), "n3 has nothing of the log")
	require.Equal(t, term, s.sent[len(s.sent)-1].Term)
	before := len(s.sent)
	h.say(raft.Message{Type: raft.MsgVote, From: "n2", Term: term + 1, Last: h.r.Ledger.Last(), Force: true})
	h.tick()
	h.settle()
	require.Len(t, s.sent, before, "it says that once, and nothing else")
}

// A leader whose disk hangs stays in contact with its peers and would lead for ever, though nothing
// can be applied.
func TestALeaderWhoseDiskHangsHandsOver(t *testing.T) {
	h, s := newRecordedLeader(t)
	p := h.submit("x")
	limit := int(raft.DefaultStallTimeout / h.Opts.TickInterval)
	for n := range limit + 3 {
		if n == limit-1 {
			require.Empty(t, s.transfers())
		}
		h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: 1, Last: h.r.Ledger.Last()})
		h.tick() // the syncer has no turn
		h.loopNamed("control-n2").Turn()
	}
	_, known, _ := p.Poll()
	require.False(t, known, "its fate is open")
	require.Contains(t, s.transfers(), raft.NodeID("n2"))
}

// A disk that hangs in one group's flush counts for every group of the node, even those with
// nothing to write. A paused process does not count as a hung disk.
func TestAHangingFlushConcernsEveryGroup(t *testing.T) {
	h, s := newRecordedLeader(t)
	wait := func(ticks int) {
		for range ticks {
			h.say(raft.Message{Type: raft.MsgHeartbeatResp, From: "n2", Term: 1, Last: h.r.Ledger.Last()})
			h.tick()
			h.settle()
		}
	}
	flushed := false
	h.otherLog().RunJob(func() error { // another group's flush
		wait(2)
		h.clock.Now += time.Minute
		wait(2)
		require.False(t, h.syncer.Disk.Stalled.Load())
		wait(int(raft.DefaultStallTimeout / h.Opts.TickInterval))
		require.Contains(t, s.transfers(), raft.NodeID("n2"))
		flushed = true
		return nil
	})
	h.settle()
	require.True(t, flushed)
	wait(1)
	require.False(t, h.syncer.Disk.Stalled.Load())
}

// A node that closes hands over what it leads.
func TestAClosedLeaderNamesItsSuccessor(t *testing.T) {
	h, s := newRecordedLeader(t)
	h.Opts.Manual = false
	h.StartLoops()
	require.NoError(t, h.Close())
	require.Equal(t, []raft.NodeID{"n2"}, s.transfers())
	require.Equal(t, raft.Follower, h.r.roles.load().Role)
}
