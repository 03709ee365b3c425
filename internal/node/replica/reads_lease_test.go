package replica

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestPromiseOfASleeperCounts: a process is paused in the middle of a Raft loop's turn. When it goes
// on, a heartbeat is there that asks for a promise and says that no more will follow. The promise
// counts from when it was given, not from when the turn began.
func TestPromiseOfASleeperCounts(t *testing.T) {
	t.Parallel()
	h := newHandNode(t, 3, config.GroupOptions{ID: 1, Name: "log", SegmentSize: 1 << 16, Lease: 300 * time.Millisecond})
	beat := raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: 1, Round: 1, Lease: 300 * time.Millisecond,
		Quiet: true}
	for range 2 * markTicks {
		h.Links.NoteContact("n2")
		h.say(beat)
		h.tick()
		h.settle()
	}
	require.True(t, h.r.status.quiet.Load())
	h.r.runOnRaftLoop(func(d *driver) { d.core.Wake() })
	h.raftLoops[0].loop.Turn()
	require.True(t, h.r.driver.active)

	h.r.runOnRaftLoop(func(*driver) {
		h.clock.Now += 10 * time.Second
		h.Links.NoteContact("n2")
		h.say(beat)
	})
	h.tick()
	h.settle()
	require.True(t, h.r.status.quiet.Load())
	h.say(raft.Message{Type: raft.MsgVote, From: "n3", Term: 2, Force: true}) // by a transfer that was given up before
	h.tick()
	h.settle()
	require.EqualValues(t, 1, h.r.roles.load().Term, "it promised a moment ago to vote for nobody else")
}

// TestALeaseComesAfterTheCommitIndex: a new leader commits its first entry, and with it the entries
// that an earlier leader had acknowledged. A reader that sees the new lease also sees that commit
// index, even in the middle of the Raft loop's turn: the test keeps the Raft loop from sending anything.
func TestALeaseComesAfterTheCommitIndex(t *testing.T) {
	t.Parallel()
	g := handStore()
	g.Lease = 300 * time.Millisecond
	h := newHandNode(t, 3, g)
	s := &recorder{}
	h.Links.Transport = s
	m, records := h.appended(1, 0, 1, raft.KindEmpty, raft.KindData, raft.KindData)
	h.say(m, records...)
	h.settle()
	require.EqualValues(t, 1, h.r.progress.commit.Load())
	h.campaign()
	s.sent = nil
	h.say(raft.Message{Type: raft.MsgVoteResp, From: "n2", Term: 2})
	h.settle()
	s.answer(h)
	group := &Group{h.r}
	_, ok := group.LeaseRead()
	require.False(t, ok, "nothing of this term is committed")
	_, err := group.SubmitRead() // its round begins with the commit
	require.NoError(t, err)
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: 2, Last: h.r.Ledger.Last()})

	held := heldSender{h.authority, make(chan struct{})}
	h.authority = held
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.raftLoops[0].loop.Turn()
	}()
	var index raft.Index
	for ok = false; !ok; index, ok = group.LeaseRead() {
		runtime.Gosched()
	}
	close(held.release)
	<-done
	require.EqualValues(t, 5, index, "the term's first entry, and the format")
}

// heldSender blocks whoever sends n2 another message than an append, until release is closed.
type heldSender struct {
	Authority
	release chan struct{}
}

func (s heldSender) Abstains(m *raft.Message) bool {
	if m.To == "n2" && m.Type != raft.MsgAppend {
		<-s.release
	}
	return s.Authority.Abstains(m)
}
