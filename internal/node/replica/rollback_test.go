package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The copy's voters are n1 and n2. n3 reveals the rollback, but the outdated n2 answers first.
func TestStateQueryWaitsForTheWitness(t *testing.T) {
	written := raft.EntryID{Index: 9, Term: 1}
	for name, tc := range map[string]struct {
		voters []raft.NodeID
		floor  raft.EntryID
	}{
		"n3 became a voter":         {[]raft.NodeID{"n1", "n2", "n3"}, written},
		"n3 is a learner":           {voters: []raft.NodeID{"n1", "n2"}},
		"n3 does not run the group": {},
	} {
		h := newHandNode(t, 2, nodetest.Log())
		answer := func(from raft.NodeID, last raft.EntryID, voters ...raft.NodeID) {
			base := raft.Base{ID: last}
			for _, id := range voters {
				base.Configuration.Members = append(base.Configuration.Members, raft.Member{ID: id, Voter: true})
			}
			h.say(raft.Message{Type: raft.MsgStateResp, From: from, Term: 1, Last: last,
				Read: raft.ReadID{Boot: h.Boot, Counter: 1}, Image: &raft.SnapshotMeta{Base: base}})
			h.settle()
		}
		h.Runs.CheckHello(transport.Hello{Node: "n3", PeerMark: nodetest.Mark(h.Directory(), 9)})
		answer("n2", raft.EntryID{}, "n1", "n2")
		require.ErrorContains(t, (&Group{h.r}).Recovering(), "it waits for n3", name)
		if tc.voters == nil {
			h.runTicks(int((otherAnswerTimeouts + 1) * h.Opts.ElectionTimeout / h.Opts.TickInterval))
		} else {
			answer("n3", written, tc.voters...)
		}
		require.Equal(t, raft.HardState{Term: 1, Vote: "n1", VoteFloor: tc.floor}, h.r.driver.loss.state, name)
	}
}
