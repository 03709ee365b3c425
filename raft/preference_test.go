package raft_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func TestPreferredVoterGetsNoTransferWhileItDeclines(t *testing.T) {
	config := members(voter("n1"), raft.Member{ID: "n2", Voter: true, Priority: 9})
	leader := restartedWith(t, config, raft.HardState{Term: 1})
	drained, err := raft.New(raft.Config{ID: "n2"}, raft.Restart{Base: raft.Base{Configuration: config}})
	require.NoError(t, err)
	var now raft.Monotonic
	transfersWithinAMinute := func() bool {
		for end := now + 60*second; now < end; now += second / 20 {
			leader.Tick(now)
			out := carryOut(leader)
			for _, m := range slices.Concat(out.Send, out.SendSynced) {
				switch m.Type {
				case raft.MsgTransfer:
					return true
				case raft.MsgAppend:
					var entries []raft.Entry
					for i := m.Prev.Index + 1; i <= m.Last.Index; i++ {
						id := entryID(i, 1)
						if i > 2 {
							id.Term = m.Term
						}
						entries = append(entries, raft.Entry{ID: id, Kind: raft.KindData, Size: 64})
					}
					require.NoError(t, drained.Step(m, entries))
				default:
					require.NoError(t, drained.Step(m, nil))
				}
			}
			out = carryOut(drained)
			for _, m := range slices.Concat(out.Send, out.SendSynced) {
				require.NoError(t, leader.Step(m, nil))
			}
		}
		return false
	}
	drained.DiskStalled(true)
	require.False(t, transfersWithinAMinute())
	drained.DiskStalled(false)
	require.True(t, transfersWithinAMinute())
}
