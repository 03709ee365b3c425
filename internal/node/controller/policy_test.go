package controller

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process/processtest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// threeVoters returns a catalog with automatic membership and the nodes of a handNode.
func threeVoters() *catalog.State {
	s := &catalog.State{Target: 3, Extended: true}
	for _, id := range []raft.NodeID{"n1", "n2", "n3"} {
		s.Nodes = append(s.Nodes, catalog.Node{ID: id, Role: catalog.Voter})
	}
	return s
}

func TestSilenceCountsOnlyWhileTheLeaderHearsAMajority(t *testing.T) {
	h := newHandNode(t)
	h.lead()
	c, s := h.Catalog, threeVoters()
	// decidesLater runs the policy before and after the time in which a node is lost. The log stands in for the
	// catalog's own group.
	decidesLater := func() bool {
		c.decide(h.r, s)
		c.now += uint64(config.LostAfterTimeouts * h.Opts.ElectionTimeout / h.Opts.TickInterval)
		c.decide(h.r, s)
		return c.policy.write.pending != nil
	}
	require.False(t, decidesLater(), "the leader hears no other node")

	require.NoError(t, h.wire.Link(nodetest.Hello("n2", 2)))
	c.decide(h.r, s)
	require.Equal(t, catalog.Silent, c.contact("n3"))

	// After a pause, the leader's clock has moved on, and it has yet to read what its peers have sent.
	h.setPeersDead(true)
	require.False(t, decidesLater())
	h.setPeersDead(false)
	c.decide(h.r, s)
	require.Equal(t, catalog.Silent, c.contact("n3"), "the count starts anew")

	require.True(t, decidesLater())
	require.Equal(t, catalog.Lost, c.contact("n3"))
}

func TestAReplicaThatReturnsWakesOnlyWithADurableVoteFloor(t *testing.T) {
	h := newHandNode(t)
	g := &catalog.Group{
		Definition: h.r.Definition(), Claims: []catalog.Claim{{Node: "n1", Number: 7}}, Reused: true, At: 9, Term: 2,
	}
	require.NoError(t, h.identity.UpdateCluster(func(f *identity.File) {
		f.Edit(g.Definition, func(x *identity.Group) { x.Claim = 7 })
	}))
	require.False(t, h.Catalog.mayWake(h.r, g))
	processtest.Settle(h.Process)
	require.True(t, h.Catalog.mayWake(h.r, g))
	h.disk = h.disk.Crash(disk.Cut{Keep: disk.Nothing})
	h.open()
	require.Equal(t, raft.EntryID{Index: 9, Term: 2}, h.r.Ledger.Restart().State.VoteFloor)
}

func TestReadinessWaitsALimitedTimeForAPlacedGroupsLeader(t *testing.T) {
	h := newHandNode(t)
	s := threeVoters()
	s.Groups = []catalog.Group{{
		Definition: h.r.Definition(), Active: true, Placement: &catalog.Placement{Replicas: 3},
		Members: h.r.Group().Members().Configuration,
	}}
	s.Node("n2").Absent = true
	s.Node("n3").Absent = true
	require.Empty(t, h.Catalog.awaitedLeader(s), "the group has lost its majority")
	s.Node("n2").Absent = false
	require.Contains(t, h.Catalog.awaitedLeader(s), "waiting for a leader")
	h.clock.Now += config.LostAfterTimeouts * h.Opts.ElectionTimeout
	require.Empty(t, h.Catalog.awaitedLeader(s))
}

func TestANodeThatCannotCatchUpDoesNotCountAsStarting(t *testing.T) {
	h := newHandNode(t)
	h.Opts.RestartsInPlace = true
	c := h.Catalog
	starting := func() bool {
		c.commands = nil
		c.announceSelf(threeVoters())
		return c.commands[0].Announce.Starting
	}
	require.True(t, starting())
	h.DeclineLeadership(true)
	require.False(t, starting(), "it is unfit")
	h.DeclineLeadership(false)
	c.now += uint64(goneAfterTimeouts * h.Opts.ElectionTimeout / h.Opts.TickInterval)
	require.False(t, starting(), "it has taken too long")
}
