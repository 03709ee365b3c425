package raft_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAVolunteerThatNeverTakesOverIsAskedLessAndLessOften(t *testing.T) {
	config := members(voter("n1"), voter("n2"))
	leader := restartedWith(t, config, raft.HardState{Term: 1})
	volunteer, err := raft.New(raft.Config{ID: "n2"}, raft.Restart{Base: raft.Base{Configuration: config}})
	require.NoError(t, err)
	volunteer.Volunteer(true, false)
	var attempts []raft.Monotonic
	for now, transferring := raft.Monotonic(0), false; now < 60*second; now += second / 20 {
		leader.Tick(now)
		out := carryOut(leader)
		for _, m := range slices.Concat(out.Send, out.SendSynced) {
			var entries []raft.Entry
			for i := m.Prev.Index + 1; m.Type == raft.MsgAppend && i <= m.Last.Index; i++ {
				id := entryID(i, 1)
				if i > 2 {
					id.Term = m.Term
				}
				entries = append(entries, raft.Entry{ID: id, Kind: raft.KindData, Size: 64})
			}
			if m.Type != raft.MsgTransfer {
				require.NoError(t, volunteer.Step(m, entries))
			}
		}
		out = carryOut(volunteer)
		for _, m := range slices.Concat(out.Send, out.SendSynced) {
			require.NoError(t, leader.Step(m, nil))
		}
		was := transferring
		transferring = leader.Status().Transfer == "n2"
		if transferring && !was {
			attempts = append(attempts, now)
		}
	}
	n := len(attempts)
	require.Greater(t, n, 4)
	require.Less(t, attempts[1].Sub(attempts[0]), 2*time.Second)
	require.Equal(t, 8*time.Second, attempts[n-1].Sub(attempts[n-2]))
}
