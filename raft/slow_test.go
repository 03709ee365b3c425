package raft_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestALeaderWaitsOnlyForAQuorumOfSlowDisks(t *testing.T) {
	both := []raft.NodeID{"n2", "n3"}
	for name, test := range map[string]struct {
		stalled       []raft.NodeID
		full          bool
		timeout, want time.Duration
	}{
		"a majority":          {stalled: both, want: 16100 * time.Millisecond},
		"a minority":          {stalled: both[:1], want: time.Second},
		"full disks":          {stalled: both, full: true, want: time.Second},
		"an explicit timeout": {stalled: both, timeout: time.Second, want: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			config := raft.Config{ID: "n1", CommitTimeout: test.timeout}
			core, err := raft.New(config, raft.Restart{Base: raft.Base{Configuration: three()}})
			require.NoError(t, err)
			start := lead(t, core, 0)
			now := start
			for core.Status().Role == raft.Leader && now.Sub(start) < time.Minute {
				for _, id := range both {
					m := raft.Message{Type: raft.MsgHeartbeatResp, From: id, To: "n1", Term: 1, Reject: test.full}
					if slices.Contains(test.stalled, id) {
						m.Commit = 1
					}
					require.NoError(t, core.Step(m, nil))
				}
				now = now.Add(50 * time.Millisecond)
				core.Tick(now)
				carryOut(core)
			}
			require.Equal(t, test.want, now.Sub(start))
		})
	}
}

func TestAHungLeaderWaitsLongerForASlowSuccessor(t *testing.T) {
	for flush, want := range map[time.Duration]time.Duration{
		100 * time.Millisecond: raft.DefaultStallTimeout,
		800 * time.Millisecond: 6500 * time.Millisecond, // eight flushes and the margin
	} {
		core := newCore(t, three())
		start := lead(t, core, 0)
		now := start
		answer := func(kind raft.MessageType) {
			for _, id := range []raft.NodeID{"n2", "n3"} {
				m := raft.Message{Type: kind, From: id, To: "n1", Term: 1, Last: core.Status().Last, SentAt: now}
				require.NoError(t, core.Step(m, nil))
			}
		}
		answer(raft.MsgAppendResp)
		require.NoError(t, core.Propose([]raft.Entry{{Kind: raft.KindData, Size: 64}}))
		core.Output() // It never becomes durable.
		for core.Status().Transfer == raft.None && now.Sub(start) < time.Minute {
			now = now.Add(50 * time.Millisecond)
			core.Tick(now)
			answer(raft.MsgHeartbeatResp)
			if now.Sub(start) == flush {
				answer(raft.MsgAppendResp)
			}
		}
		require.Equal(t, want, now.Sub(start))
	}
}

func TestASlowVoterWaitsForTheCandidateOfAnAnnouncedTermButNotForever(t *testing.T) {
	core := newCore(t, three())
	announcement := raft.Message{Type: raft.MsgPreVoteResp, From: "n2", To: "n1", Term: 1, Reject: true}
	require.NoError(t, core.Step(announcement, nil))
	term := core.Output()
	var now raft.Monotonic
	for core.Status().Role == raft.Follower && now < 60*second {
		now = now.Add(50 * time.Millisecond)
		core.Tick(now)
		if now == second {
			core.Synced(term.Seq)
		}
	}
	require.Equal(t, 4*time.Second, now.Sub(0).Truncate(time.Second))
}

func TestACandidateWithARivalWaitsOnlyForVotersThatAreKnownToRun(t *testing.T) {
	for rival, want := range map[raft.NodeID]raft.Role{"n2": raft.Candidate, "n3": raft.PreCandidate} {
		core := newCore(t, three())
		var now raft.Monotonic
		tick := func() {
			now = now.Add(50 * time.Millisecond)
			core.Tick(now)
			carryOut(core)
		}
		for core.Status().Role != raft.PreCandidate {
			tick()
		}
		require.NoError(t, core.Step(raft.Message{Type: raft.MsgPreVoteResp, From: "n3", To: "n1", Term: 1}, nil))
		carryOut(core)
		refusal := raft.Message{Type: raft.MsgVoteResp, From: rival, To: "n1", Term: 1, Reject: true}
		require.NoError(t, core.Step(refusal, nil))
		for end := now + 2*second; now < end; {
			tick()
		}
		require.Equal(t, want, core.Status().Role, "the rival is %s", rival)
	}
}

func TestACandidateWaitsLongerForAVoterThatRunsButNotForever(t *testing.T) {
	for answers, want := range map[bool]time.Duration{false: 6 * time.Second, true: 22 * time.Second} {
		core := newCore(t, three())
		var now raft.Monotonic
		tick := func() {
			now = now.Add(50 * time.Millisecond)
			core.Tick(now)
			carryOut(core)
		}
		for core.Status().Role != raft.PreCandidate {
			tick()
		}
		grant := raft.Message{Type: raft.MsgPreVoteResp, From: "n3", To: "n1", Term: 1}
		require.NoError(t, core.Step(grant, nil))
		start := now
		grant.Term++
		for core.Status().Role == raft.Candidate && now.Sub(start) < time.Minute {
			if answers {
				require.NoError(t, core.Step(grant, nil))
			}
			tick()
		}
		require.Equal(t, want, now.Sub(start).Truncate(time.Second), "the voter answers: %v", answers)
	}
}

func TestACandidateRemindsItsVotersBeforeTheirTimersEnd(t *testing.T) {
	core := newCore(t, three())
	var now raft.Monotonic
	for core.Status().Role != raft.PreCandidate {
		now = now.Add(10 * time.Millisecond)
		core.Tick(now)
		carryOut(core)
	}
	require.NoError(t, core.Step(raft.Message{Type: raft.MsgPreVoteResp, From: "n3", To: "n1", Term: 1}, nil))
	carryOut(core)
	var reminders []raft.Monotonic
	for end := now.Add(5 * time.Second); now < end; {
		now = now.Add(10 * time.Millisecond)
		core.Tick(now)
		if out := carryOut(core); len(out.Send)+len(out.SendSynced) > 0 {
			reminders = append(reminders, now)
		}
	}
	require.Greater(t, len(reminders), 2)
	for i := range reminders[1:] {
		require.Less(t, reminders[i+1].Sub(reminders[i]), raft.DefaultElectionTimeout)
	}
}

func TestANewLeaderWaitsForTheFirstFlushOfItsVoters(t *testing.T) {
	core := newCore(t, three())
	start := lead(t, core, 0)
	now := start
	answer := func(kind raft.MessageType, last raft.EntryID) {
		for _, id := range []raft.NodeID{"n2", "n3"} {
			m := raft.Message{Type: kind, From: id, To: "n1", Term: 1, Last: last, SentAt: now}
			require.NoError(t, core.Step(m, nil))
		}
		carryOut(core)
	}
	answer(raft.MsgAppendResp, raft.EntryID{}) // The probe needs no flush.
	for core.Status().Role == raft.Leader && now.Sub(start) < time.Minute {
		answer(raft.MsgHeartbeatResp, core.Status().Last)
		now = now.Add(50 * time.Millisecond)
		core.Tick(now)
	}
	require.Equal(t, 16*time.Second, now.Sub(start).Truncate(time.Second))
}

func TestACandidateGrantsNoPreVoteWhileItFlushesItsOwnVote(t *testing.T) {
	core := newCore(t, three())
	for now := raft.Monotonic(0); core.Status().Role != raft.PreCandidate; carryOut(core) {
		now = now.Add(50 * time.Millisecond)
		core.Tick(now)
	}
	require.NoError(t, core.Step(raft.Message{Type: raft.MsgPreVoteResp, From: "n3", To: "n1", Term: 1}, nil))
	vote := core.Output().Seq
	refuses := func() bool {
		require.NoError(t, core.Step(raft.Message{Type: raft.MsgPreVote, From: "n3", To: "n1", Term: 2}, nil))
		answers := core.Output().SendSynced
		require.Len(t, answers, 1)
		return answers[0].Reject
	}
	require.True(t, refuses())
	core.Synced(vote)
	require.False(t, refuses())
}

// The only other voter that runs has a shorter log, so no other replica can end the election.
func TestAWaitForSlowDisksEndsSoonIfNoOtherVoterCanWin(t *testing.T) {
	for name, first := range map[string]raft.Message{
		"announced term": {Type: raft.MsgPreVoteResp, Term: 2, Reject: true},
		"granted vote":   {Type: raft.MsgVote, Term: 2, Last: raft.EntryID{Term: 1, Index: 1}},
		"refused vote":   {Type: raft.MsgVote, Term: 2},
	} {
		for askerLast, want := range map[raft.EntryID]time.Duration{
			{}:                  2 * time.Second,
			{Term: 1, Index: 1}: 6 * time.Second,
		} {
			core := newCore(t, three())
			require.NoError(t, appendTo(core, 1, raft.EntryID{}, 0, 1))
			carryOut(core)
			core.Unreachable("n2")
			first.From, first.To = "n2", "n1"
			require.NoError(t, core.Step(first, nil))
			hung := core.Output()
			ask := raft.Message{Type: raft.MsgPreVote, From: "n3", To: "n1", Term: 3, Last: askerLast}
			var now raft.Monotonic
			for core.Status().Role == raft.Follower && now < 60*second {
				if now == 4*second {
					core.Synced(hung.Seq)
				}
				require.NoError(t, core.Step(ask, nil))
				now = now.Add(50 * time.Millisecond)
				core.Tick(now)
			}
			require.Equal(t, want, now.Sub(4*second).Truncate(time.Second), "%s, asked with %v", name, askerLast)
		}
	}
}
