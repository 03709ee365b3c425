package replica

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// pass lets time pass while the peers answer, or the leader is heard; full are those that say that
// they have no space.
func (h *handNode) pass(d time.Duration, full ...raft.NodeID) {
	h.t.Helper()
	heard := func(id raft.NodeID) {
		m := raft.Message{Type: raft.MsgHeartbeatResp, From: id, Term: h.r.roles.load().Term, Last: h.r.Ledger.Last(),
			Round: 1}
		for _, f := range full {
			m.Reject = m.Reject || f == id
		}
		h.say(m)
		h.say(raft.Message{Type: raft.MsgAppendResp, From: id, Term: m.Term, Last: m.Last})
	}
	for end := h.clock.Now + d; h.clock.Now < end; {
		if s := h.r.roles.load(); s.Role == raft.Leader {
			heard("n2")
			heard("n3")
		} else if s.Leader != raft.None {
			h.say(raft.Message{Type: raft.MsgHeartbeat, From: s.Leader, Term: s.Term})
		}
		h.tick()
		h.settle()
	}
}

// fill fills the disk and writes until that is noticed.
func (h *handNode) fill() {
	h.t.Helper()
	h.disk.SetCapacity(h.disk.Used())
	for !h.r.space.full.Load() {
		h.submit(strings.Repeat("x", 8000))
		h.settle()
		h.acked()
	}
}

// A leader that has had no space for two seconds hands over.
func TestALeaderWithoutSpaceHandsOver(t *testing.T) {
	h, s := newRecordedLeader(t)
	h.fill()
	h.pass(1900 * time.Millisecond)
	require.Empty(t, s.transfers())
	full, _ := (&Group{h.r}).NoSpace()
	require.True(t, full)
	h.pass(400 * time.Millisecond)
	require.Contains(t, s.transfers(), raft.NodeID("n2"))
}

// If no node can take over, the leader stays, and reports that its disk is full.
func TestALeaderWithoutSpaceStaysWhereNobodyHasAny(t *testing.T) {
	h, s := newRecordedLeader(t)
	h.fill()
	h.pass(time.Minute, "n2", "n3")
	require.Empty(t, s.transfers())
	p := h.submit(strings.Repeat("x", 8000))
	h.settle()
	_, known, err := p.Poll()
	require.True(t, known)
	require.ErrorIs(t, err, config.ErrDiskFull)
}

// A leader that has space refuses what a majority has no space for.
func TestALeaderWithSpaceRefusesWhatNobodyElseCanTake(t *testing.T) {
	h, s := newRecordedLeader(t)
	h.pass(time.Second, "n2", "n3")
	p := h.submit("x")
	h.settle()
	_, known, err := p.Poll()
	require.True(t, known)
	require.ErrorIs(t, err, config.ErrDiskFull)
	require.ErrorContains(t, err, "no majority")
	h.pass(time.Second, "n2")
	p = h.submit("x")
	h.settle()
	h.acked()
	_, known, err = p.Poll()
	require.True(t, known)
	require.NoError(t, err)
	require.Empty(t, s.transfers())
}

// A shortage of less than a second, such as while a snapshot is written, does not move leadership.
func TestAShortShortageMovesNobody(t *testing.T) {
	h, s := newRecordedLeader(t)
	for range 5 {
		h.fill()
		h.pass(900 * time.Millisecond)
		h.disk.SetCapacity(0)
		h.pass(200 * time.Millisecond)
		require.False(t, h.r.space.full.Load())
	}
	require.Empty(t, s.transfers())
}

// A follower without space says so, and declines to lead; when it has space it is as any other at
// once.
func TestAFollowerWithoutSpaceDeclines(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	s := &recorder{}
	h.Links.Transport = s
	follow := func() {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last, raft.KindData)
		h.say(m, records...)
		h.settle()
	}
	ask := func(m raft.Message) raft.Message {
		s.sent = nil
		m.From, m.Term = "n3", 1
		h.say(m)
		h.settle()
		require.NotEmpty(t, s.sent)
		return s.sent[len(s.sent)-1]
	}
	follow()
	require.False(t, ask(raft.Message{Type: raft.MsgHeartbeat}).Reject)
	h.disk.SetCapacity(h.disk.Used())
	for end := h.clock.Now + 1200*time.Millisecond; h.clock.Now < end; {
		follow()
		h.tick()
		h.settle()
	}
	full, behind := (&Group{h.r}).NoSpace()
	require.True(t, full && behind)
	require.True(t, ask(raft.Message{Type: raft.MsgHeartbeat}).Reject)
	answer := ask(raft.Message{Type: raft.MsgTransfer})
	require.Equal(t, raft.MsgTransfer, answer.Type)
	require.True(t, answer.Reject)

	h.disk.SetCapacity(0)
	for h.r.space.full.Load() {
		h.tick()
		h.settle()
	}
	full, behind = (&Group{h.r}).NoSpace()
	require.False(t, full || behind)
	require.False(t, ask(raft.Message{Type: raft.MsgHeartbeat}).Reject)
	require.Equal(t, raft.MsgVote, ask(raft.Message{Type: raft.MsgTransfer}).Type)
}

// There are file systems that need space even to write over what is there. Then nothing is prepared
// in vain, and the writes wait all the same.
func TestALeaderWhoseWritesWaitForSpaceHasNone(t *testing.T) {
	h, _ := newRecordedLeader(t)
	h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "*.seg", Err: fs.ErrNoSpace})
	h.submit("x")
	h.pass(1400 * time.Millisecond)
	full, _ := (&Group{h.r}).NoSpace()
	require.True(t, full)
}

// waiters are counters whose engine may wait for space.
type waitingCounters struct {
	counters
	wait error
}

func (w *waitingCounters) Waits() error { return w.wait }

// An engine that waits for space holds up every group of its node.
func TestAnEngineThatWaitsForSpaceConcernsEveryGroup(t *testing.T) {
	h, s := newRecordedLeader(t)
	store, machines := handStore(), &waitingCounters{wait: syscall.EMFILE}
	store.ID, store.Factory = 2, machines
	_, err := h.OpenGroup(store)
	require.NoError(t, err)
	h.pass(2500 * time.Millisecond)
	require.Contains(t, s.transfers(), raft.NodeID("n2"))
	require.Contains(t, (&Group{h.r}).Shortage(), "can't open more files")
	term := h.r.roles.load().Term + 1
	answer := func(m raft.Message) raft.Message {
		s.sent, m.From, m.Term = nil, "n2", term
		h.say(m)
		h.settle()
		return s.sent[len(s.sent)-1]
	}
	require.False(t, answer(raft.Message{Type: raft.MsgHeartbeat}).Reject, "the log has space")
	require.True(t, answer(raft.Message{Type: raft.MsgTransfer}).Reject)

	machines.wait = nil
	h.pass(200 * time.Millisecond)
	full, _ := (&Group{h.r}).NoSpace()
	require.False(t, full)
	require.False(t, answer(raft.Message{Type: raft.MsgTransfer}).Reject)
}

// A follower that had no space for an entry does not ask for what comes before the next one: its
// leader would send both again at once, and for as long as the disk is full.
func TestWhatFollowsARefusedEntryIsNotAskedFor(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	s := &recorder{}
	h.Links.Transport = s
	follow := func(kinds ...raft.Kind) (raft.Message, []ledger.Record) {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last, kinds...)
		h.say(m, records...)
		h.settle()
		return m, records
	}
	h.disk.SetCapacity(h.disk.Used())
	for before := raft.Index(1); before != h.r.Ledger.Last().Index; {
		before = h.r.Ledger.Last().Index
		follow(raft.KindData)
	}
	_, records := h.appended(1, h.r.Ledger.Last().Index, 0, raft.KindData, raft.KindEmpty)
	s.sent = nil
	h.say(raft.Message{Type: raft.MsgAppend, From: "n3", Term: 1, Prev: records[0].ID, Last: records[1].ID}, records[1])
	h.settle()
	require.Empty(t, s.sent)
}

// An entry that a leader has accepted but has no space for may be committed by its successor. The
// caller gets the outcome as far as it is known, and does not wait until there is space.
func TestWritesWithoutSpaceAreLetGoWithTheLeadership(t *testing.T) {
	h, _ := newRecordedLeader(t)
	h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "*.seg", Err: fs.ErrNoSpace})
	committed, open := h.submit("x"), h.submit("x")
	h.settle()
	for _, id := range []raft.NodeID{"n2", "n3"} {
		h.say(raft.Message{Type: raft.MsgAppendResp, From: id, Term: 1, Last: raft.EntryID{Index: 2, Term: 1}})
	}
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2})
	h.pass(900 * time.Millisecond)
	for _, p := range []*request.Pending{committed, open} {
		_, known, _ := p.Poll()
		require.False(t, known, "there may be space in a moment")
	}
	h.pass(500 * time.Millisecond)
	out, known, err := committed.Poll()
	require.True(t, known)
	require.NoError(t, err, "a quorum has it")
	require.Equal(t, raft.Index(2), out.Index)
	_, known, err = open.Poll()
	require.True(t, known)
	require.ErrorIs(t, err, config.ErrUncertain)
}

// A follower that has no space for the committed entries can't serve a linearizable read, and names
// the leader.
func TestReadsOfWhatThereIsNoSpaceForGoElsewhere(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	follow := func() raft.Index {
		last := h.r.Ledger.Last().Index
		m, records := h.appended(1, last, last, raft.KindData)
		h.say(m, records...)
		h.settle()
		return m.Last.Index
	}
	read := func(at raft.Index) *request.Pending {
		p, err := (&Group{h.r}).SubmitRead()
		require.NoError(t, err)
		s := &recorder{}
		h.Links.Transport = s
		h.settle()
		for _, m := range s.sent {
			if m.Type == raft.MsgReadIndex {
				h.say(raft.Message{Type: raft.MsgReadIndexResp, From: "n3", Term: 1, Read: m.Read, Commit: at})
			}
		}
		h.settle()
		return p
	}
	follow()
	h.disk.SetCapacity(h.disk.Used())
	missing := follow()
	for h.r.Ledger.Last().Index >= missing {
		missing = follow()
	}
	p := read(missing)
	h.pass(900 * time.Millisecond)
	_, known, _ := p.Poll()
	require.False(t, known, "there may be space in a moment")
	for range 2 {
		h.pass(500 * time.Millisecond)
		_, known, err := p.Poll()
		require.True(t, known)
		elsewhere := (*raft.NotLeaderError)(nil)
		require.ErrorAs(t, err, &elsewhere)
		require.Equal(t, raft.NodeID("n3"), elsewhere.Leader)
		p = read(missing)
	}
	_, known, _ = p.Poll()
	require.False(t, known)

	h.say(raft.Message{Type: raft.MsgVote, From: "n2", Term: 2, Last: raft.EntryID{Index: 100, Term: 1}, Force: true})
	h.settle()
	require.Equal(t, raft.None, h.r.roles.load().Leader)
	h.pass(time.Second)
	_, known, _ = p.Poll()
	require.False(t, known, "nobody else leads")
}
