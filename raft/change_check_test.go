package raft_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// checkedLeader is a leader of three with entry 1 committed, whose peers answer as a test says.
type checkedLeader struct {
	*raft.Core
	t   *testing.T
	now raft.Monotonic
	// answers has the peers that answer heartbeats, and whether they say that they have no space.
	answers map[raft.NodeID]bool
}

// newCheckedLeader returns a leader of whose peers n2 has entry 1, and n3 has nothing.
func newCheckedLeader(t *testing.T, answers map[raft.NodeID]bool) *checkedLeader {
	return &checkedLeader{Core: newLeader(t), t: t, now: 4 * second, answers: answers}
}

// step lets 25 ms pass, and the peers answer the heartbeats.
func (l *checkedLeader) step() {
	l.now += second / 40
	l.Tick(l.now)
	for _, m := range carryOut(l.Core).Send {
		if full, answers := l.answers[m.To]; answers && m.Type == raft.MsgHeartbeat {
			answer := raft.Message{Type: raft.MsgHeartbeatResp, From: m.To, To: "n1", Term: 1, Round: m.Round, Reject: full}
			require.NoError(l.t, l.Step(answer, nil))
		}
	}
}

// stores has a peer acknowledge the log up to an entry.
func (l *checkedLeader) stores(id raft.NodeID, i raft.Index) {
	ack := raft.Message{Type: raft.MsgAppendResp, From: id, To: "n1", Term: 1, Last: raft.EntryID{Index: i, Term: 1}}
	require.NoError(l.t, l.Step(ack, nil))
}

func (l *checkedLeader) begin(changes ...raft.MemberChange) {
	l.t.Helper()
	begun, err := l.CheckChange(changes, nil)
	require.NoError(l.t, err)
	require.True(l.t, begun)
}

// result waits for the end of the check.
func (l *checkedLeader) result() error {
	l.t.Helper()
	for range 50 {
		if done, err := l.ChangeChecked(); done {
			return err
		}
		l.step()
	}
	require.FailNow(l.t, "the check has not ended after two election timeouts")
	return nil
}

func removal(id raft.NodeID) raft.MemberChange {
	return raft.MemberChange{Kind: raft.RemoveMember, ID: id}
}

func TestChangeCheckCountsVotersThatCanStore(t *testing.T) {
	type answers = map[raft.NodeID]bool
	const full, fine = true, false
	addVoter := raft.MemberChange{Kind: raft.AddVoter, ID: "n4"}
	for name, c := range map[string]struct {
		answers           answers
		stuck, selfIsFull bool
		change            raft.MemberChange
		refusal           string
	}{
		"all are healthy":                {answers: answers{"n2": fine, "n3": fine}, change: removal("n2")},
		"the silent one goes":            {answers: answers{"n2": fine}, change: removal("n3")},
		"the silent one is needed":       {answers: answers{"n2": fine}, change: removal("n2"), refusal: "would be n1, n3; no answer from n3)"},
		"the full one is needed":         {answers: answers{"n2": fine, "n3": full}, change: removal("n2"), refusal: "no disk space on n3)"},
		"the stuck one is needed":        {answers: answers{"n2": fine, "n3": fine}, stuck: true, change: removal("n2"), refusal: "no entries are stored by n3)"},
		"the full leader is needed":      {answers: answers{"n2": fine, "n3": fine}, selfIsFull: true, change: removal("n2"), refusal: "no disk space on n1)"},
		"no space now either":            {answers: answers{"n2": full}, change: removal("n3")},
		"no space, and no answer":        {answers: answers{"n2": full}, change: removal("n2"), refusal: "no answer from n3)"},
		"the newcomer answers":           {answers: answers{"n2": fine, "n4": fine}, change: addVoter},
		"the newcomer is silent":         {answers: answers{"n2": fine}, change: addVoter, refusal: "no answer from n3, n4)"},
		"the newcomer is full":           {answers: answers{"n2": fine, "n4": full}, change: addVoter, refusal: "n3; no disk space on n4)"},
		"the newcomer is not yet needed": {answers: answers{"n2": fine, "n3": fine}, change: addVoter},
	} {
		t.Run(name, func(t *testing.T) {
			l := newCheckedLeader(t, c.answers)
			if !c.stuck {
				l.stores("n3", 1)
			}
			l.begin(c.change)
			if c.selfIsFull {
				for range 4 { // so that the check ends before the leader hands over for lack of space
					l.now += second / 40
					l.Tick(l.now)
				}
				l.DiskFull(true)
			}
			err := l.result()
			require.Equal(t, three(), l.Configuration().Configuration)
			if c.refusal == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, raft.ErrNoMajority)
			require.ErrorContains(t, err, c.refusal)
		})
	}
}

func TestChangeCheckIgnoresEarlierAnswers(t *testing.T) {
	l := newCheckedLeader(t, map[raft.NodeID]bool{"n2": false, "n3": false})
	l.stores("n3", 1)
	for range 10 {
		l.step()
	}
	delete(l.answers, "n3")
	l.begin(removal("n2"))
	require.ErrorIs(t, l.result(), raft.ErrNoMajority)
}

func TestChangeCheckCountsAVoterThatIsCatchingUp(t *testing.T) {
	l := newCheckedLeader(t, map[raft.NodeID]bool{"n2": false, "n3": false})
	require.NoError(t, l.Propose([]raft.Entry{{Kind: raft.KindData, Size: 64}}))
	l.step()
	l.stores("n2", 2)
	l.begin(removal("n2"))
	l.stores("n3", 1)
	require.NoError(t, l.result())
}

func TestChangeCheckCountsOnlyFullCopiesOfARetainedLog(t *testing.T) {
	l := newCheckedLeader(t, map[raft.NodeID]bool{"n2": false, "n3": false})
	require.NoError(t, l.Propose([]raft.Entry{{Kind: raft.KindData, Size: 64}}))
	l.step()
	l.stores("n2", 2)
	l.begin(removal("n2"))
	l.RequireWholeLog()
	l.stores("n3", 1)
	err := l.result()
	require.ErrorIs(t, err, raft.ErrNoMajority)
	require.ErrorContains(t, err, "the retained log has not been fetched by n3")

	l.begin(removal("n2"))
	l.RequireWholeLog()
	l.stores("n3", 2)
	require.NoError(t, l.result())
}

func TestChangeCheckEndsWithItsConfiguration(t *testing.T) {
	l := newCheckedLeader(t, nil)
	l.begin(removal("n2"))
	_, err := l.ChangeMembers([]raft.MemberChange{removal("n3")}, nil)
	require.NoError(t, err)
	require.ErrorIs(t, l.result(), raft.ErrConfigurationPending)
}

func TestSomeChangesNeedNoCheck(t *testing.T) {
	for _, change := range []raft.MemberChange{
		{Kind: raft.RemoveMember, ID: "n2", Force: true},
		{Kind: raft.AddLearner, ID: "n4", Promote: true, Replaces: "n2"},
		{Kind: raft.SetAddress, ID: "n3", Address: "h:1"},
	} {
		begun, err := newLeader(t).CheckChange([]raft.MemberChange{change}, nil)
		require.NoError(t, err)
		require.False(t, begun, change)
	}
}

// A learner that has just died, or whose disk has just filled up, still looks caught up.
func TestALearnerIsPromotedOnlyIfItCanStore(t *testing.T) {
	l := newCheckedLeader(t, map[raft.NodeID]bool{"n2": false, "n4": false})
	_, err := l.ChangeMembers([]raft.MemberChange{{Kind: raft.AddLearner, ID: "n4", Promote: true}}, nil)
	require.NoError(t, err)
	promoted := func() bool {
		for range 4 {
			l.step()
		}
		return l.Configuration().Configuration.IsVoter("n4")
	}
	l.step()
	l.stores("n4", 1)
	l.stores("n2", 2)
	require.False(t, promoted(), "it lacks the configuration")
	l.answers["n4"] = true
	require.False(t, promoted())
	l.stores("n4", 2)
	require.False(t, promoted(), "it has no space")
	l.answers["n4"] = false
	require.False(t, promoted(), "the leader probes it again")
	l.stores("n4", 2)
	require.True(t, promoted())
}
