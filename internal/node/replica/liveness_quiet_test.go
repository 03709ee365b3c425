package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// newQuietFollower is a follower of n2 whose group sleeps.
func newQuietFollower(t *testing.T) (*handNode, *recorder) {
	return followQuietly(t, newHandNode(t, 3, nodetest.Log()))
}

func followQuietly(t *testing.T, h *handNode) (*handNode, *recorder) {
	s := &recorder{}
	h.Links.Transport = s
	for range 2 * markTicks {
		h.Links.NoteContact("n2")
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n2", Term: 1, Round: 1, Quiet: true})
		h.tick()
		h.settle()
	}
	require.True(t, h.r.status.quiet.Load())
	s.sent = nil
	return h, s
}

// campaigns reports whether the node asks for votes while the leader's node is alive and the leader
// is silent.
func (h *handNode) campaigns() bool {
	for range 4 * h.Opts.ElectionTimeout / h.Opts.TickInterval {
		h.Links.NoteContact("n2")
		h.tick()
		h.settle()
	}
	return h.r.roles.load().Role != raft.Follower
}

// The leader of a quiet group has stopped on a live node, and the successor that it named has died.
// A write to one of the other replicas makes that replica probe its leader, and look for a new one
// when there is no answer.
func TestAWriteWakesAFollowerThatSleeps(t *testing.T) {
	for name, write := range map[string]func(*Group) error{
		"proposal": func(g *Group) error {
			_, err := startAppend(g, AppendOptions{}, nil)
			return err
		},
		"change": func(g *Group) error {
			p, err := g.SubmitChange([]raft.MemberChange{{Kind: raft.RemoveMember, ID: "n3"}}, nil)
			if err != nil {
				return err
			}
			g.r.raftLoop.loop.Turn()
			_, _, err = p.Poll()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, s := newQuietFollower(t)
			require.ErrorAs(t, write(&Group{h.r}), new(*raft.NotLeaderError))
			h.settle()
			require.Len(t, s.sent, 1)
			require.Equal(t, raft.MsgWake, s.sent[0].Type)
			require.EqualValues(t, "n2", s.sent[0].To)
			require.True(t, h.campaigns())
		})
	}
}

func TestRefusedWritesQueueOneWakeWhileTheOwnerIsBusy(t *testing.T) {
	h, _ := newQuietFollower(t)
	for range 100 {
		_, err := startAppend(&Group{h.r}, AppendOptions{}, nil)
		require.ErrorAs(t, err, new(*raft.NotLeaderError))
	}
	require.Equal(t, 1, h.r.control.Len())
	h.settle()
	require.False(t, h.r.wakeQueued.Load(), "the next quiet period can be ended too")
}

// Waking restarts the election timer, although the leader's node may have been silent for most of its time.
func TestAWakeDoesNotExtendTheLeaderTimeout(t *testing.T) {
	h := &handNode{t: t, disk: disk.New(1), clock: &nodetest.Clock{}, leaderTimeout: 5 * time.Second}
	h.open(3, nodetest.Log(), false)
	followQuietly(t, h)
	h.tickFor(9, func() {})
	h.r.wakeIfQuiet()
	h.settle()
	require.EqualValues(t, "n2", h.r.roles.load().Leader)
	h.tickFor(2, func() {})
	require.Equal(t, raft.PreCandidate, h.r.roles.load().Role)
}

// A program that reads every second wakes its idle group that often.
func TestAReadDoesNotDelayTheElectionInAQuietGroup(t *testing.T) {
	h, _ := newQuietFollower(t)
	pass := func(d time.Duration) {
		for range d / h.Opts.TickInterval {
			h.tick()
			h.settle()
		}
	}
	pass(h.Opts.ElectionTimeout * 9 / 10)
	h.startRead()
	require.False(t, h.r.status.quiet.Load())
	require.EqualValues(t, "n2", h.r.roles.load().Leader)
	pass(h.Opts.ElectionTimeout * 8 / 10)
	require.Equal(t, raft.PreCandidate, h.r.roles.load().Role)
}

// Without requests, the follower stays quiet.
func TestAFollowerThatSleepsIsLeftAlone(t *testing.T) {
	h, s := newQuietFollower(t)
	require.False(t, h.campaigns())
	require.Empty(t, s.sent)
}

// The leader of a quiet group is partitioned, and no connection breaks. It steps down even without
// requests: the others have elected a new leader by then, and a broker that follows its role would
// stay the master.
func TestALeaderThatSleepsNoticesThatItIsAlone(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	s := &recorder{}
	h.Links.Transport = s
	h.lead()
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n3", Term: 1, Last: h.r.Ledger.Last()})
	hear := func(ids ...raft.NodeID) {
		s.sent = nil
		h.tick()
		h.settle()
		for _, m := range s.sent {
			if m.Type == raft.MsgHeartbeat {
				h.say(raft.Message{Type: raft.MsgHeartbeatResp, From: m.To, Term: m.Term, Round: m.Round,
					SentAt: m.SentAt, Quiet: m.Quiet, Last: h.r.Ledger.Last()})
			}
		}
		for _, id := range ids {
			h.Links.NoteContact(id)
		}
	}
	for range 3 * h.Opts.QuietAfter / h.Opts.TickInterval {
		hear("n2", "n3")
	}
	require.True(t, h.r.status.quiet.Load())
	for range 2 * h.Opts.ElectionTimeout / h.Opts.TickInterval {
		hear("n2", "n3")
	}
	require.Equal(t, raft.Leader, h.r.roles.load().Role, "others live")
	require.True(t, h.r.status.quiet.Load())

	for range 3 * h.Opts.ElectionTimeout / h.Opts.TickInterval {
		h.tick()
		h.settle()
	}
	require.NotEqual(t, raft.Leader, h.r.roles.load().Role)
}

// newQuietLeader returns the leader of a quiet group, and a function that lets time pass while its followers answer.
// That function reports whether the group is quiet afterwards.
func newQuietLeader(t *testing.T, opts config.GroupOptions) (*handNode, func(time.Duration) bool) {
	h := newHandNode(t, 3, opts)
	s := &recorder{}
	h.Links.Transport = s
	h.lead()
	quietAfter := func(d time.Duration) bool {
		for range d / h.Opts.TickInterval {
			h.tick()
			h.settle()
			sent := s.sent
			s.sent = nil
			for _, m := range sent {
				answer := raft.Message{From: m.To, Term: m.Term, Last: h.r.Ledger.Last()}
				if m.Type == raft.MsgHeartbeat {
					answer.Type = raft.MsgHeartbeatResp
					answer.Round, answer.SentAt, answer.Quiet = m.Round, m.SentAt, m.Quiet
					h.say(answer)
				} else if m.Type == raft.MsgAppend {
					answer.Type = raft.MsgAppendResp
					h.say(answer)
				}
			}
			h.Links.NoteContact("n2")
			h.Links.NoteContact("n3")
			h.settle()
		}
		return h.r.status.quiet.Load()
	}
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n3", Term: 1, Last: h.r.Ledger.Last()})
	require.True(t, quietAfter(h.Opts.QuietAfter+time.Second))
	return h, quietAfter
}

func (h *handNode) startRead() {
	_, err := (&Group{h.r}).SubmitRead()
	require.NoError(h.t, err)
	h.settle()
}

func TestAnIdleGroupIsQuietSoonAfterARead(t *testing.T) {
	for name, read := range map[string]func(*handNode){
		"on the leader": (*handNode).startRead,
		"on a follower": func(h *handNode) {
			h.say(raft.Message{Type: raft.MsgReadIndex, From: "n2", Term: 1, Read: raft.ReadID{Boot: 1, Counter: 1}})
			h.settle()
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, quietAfter := newQuietLeader(t, nodetest.Log())
			beat, wait := h.Opts.HeartbeatInterval, h.Opts.QuietAfter
			for range 10 {
				read(h)
				require.False(t, quietAfter(beat), "steady reads keep the group awake")
			}
			require.True(t, quietAfter(4*beat))

			h.submit("x")
			for range 3 {
				read(h)
				require.False(t, quietAfter(wait*3/10), "a read does not shorten the wait after a write")
			}
			require.True(t, quietAfter(wait*2/10), "a read does not extend it")

			h.submit("renewal")
			require.False(t, quietAfter(beat))
			h.r.tellCore((*raft.Core).Rest)
			require.True(t, quietAfter(4*beat))
			read(h)
			require.True(t, quietAfter(5*beat), "upkeep is no reason to wait")
		})
	}
}

func TestAReadKeepsALeaderLeaseAlive(t *testing.T) {
	opts := nodetest.Log()
	opts.Lease = 200 * time.Millisecond
	h, quietAfter := newQuietLeader(t, opts)
	h.startRead()
	require.False(t, quietAfter(h.Opts.QuietAfter*9/10))
	require.True(t, quietAfter(h.Opts.QuietAfter/5))
}
