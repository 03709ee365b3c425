package catalog

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// createTogether lets each node propose some groups of three replicas from the same state, and then applies them all.
func (f *fleet) createTogether(each int, proposers ...raft.NodeID) {
	var commands []Command
	for _, id := range proposers {
		p := f.proposer(id)
		p.Pending = map[raft.NodeID]int{}
		for range each {
			voters, fixed, err := f.Place(nil, 3, p)
			require.NoError(f.t, err)
			for _, voter := range voters {
				p.Pending[voter]++
			}
			d := Definition{Name: fmt.Sprint("g", len(f.Groups)+len(commands))}
			commands = append(commands, Command{Create: &Create{d, Placement{Replicas: 3}, voters[:fixed], 1}})
		}
	}
	for _, c := range commands {
		require.EqualValues(f.t, basicFormat, c.format())
		f.must(c)
		g := f.Named(c.Create.Name)
		f.claim(g.Definition, 7, g.Members.Voters()...)
	}
}

func TestGroupsThatAreCreatedTogetherSpread(t *testing.T) {
	for _, voters := range []uint8{0, 3} {
		f := newFleet(t, voters, "a1 a2 a3 a4 a5 a6")
		f.spread(1, 3)
		f.createTogether(1, "a1", "a2", "a3", "a4", "a5")
		require.Equal(t, map[raft.NodeID]int{"a1": 3, "a2": 3, "a3": 3, "a4": 3, "a5": 3, "a6": 3}, f.loads())

		f.space["a6"] = LowOnSpace
		f.createTogether(1, "a1", "a2", "a3", "a4", "a5")
		require.Equal(t, map[raft.NodeID]int{"a1": 6, "a2": 6, "a3": 6, "a4": 6, "a5": 6, "a6": 3}, f.loads())
		f.createTogether(10, "a2")
		require.Equal(t, map[raft.NodeID]int{"a1": 12, "a2": 12, "a3": 12, "a4": 12, "a5": 12, "a6": 3}, f.loads())
	}
}

func TestProposersDoNotAllFillTheSameEmptyNodes(t *testing.T) {
	f := newFleet(t, 0, "a1 a2 a3 a4 a5 a6 a7")
	for i := range 20 {
		f.place(fmt.Sprint("old", i), "a1", "a2", "a3")
	}
	f.contact["a7"] = Silent
	f.createTogether(10, "a1", "a2", "a3", "a4", "a5", "a6")
	for id, load := range f.loads() {
		require.InDelta(t, 40, load, 6, "%s is off by more than one replica for each proposer", id)
	}
}

func TestANewGroupGoesToANodeThatIsShortOfSpaceOnlyIfThereIsNoOther(t *testing.T) {
	for _, voters := range []uint8{0, 3} {
		f := newFleet(t, voters, "a1 b1 c1 d1 d2")
		f.contact["a1"] = Silent
		f.space["b1"] = OutOfSpace
		f.space["c1"] = LowOnSpace
		chosen, fixed, err := f.Place(nil, 5, f.proposer("a1"))
		require.NoError(t, err)
		require.Equal(t, []raft.NodeID{"d1", "d2", "c1", "b1", "a1"}, chosen[:fixed])
		chosen, fixed, err = f.Place([]raft.NodeID{"b1"}, 2, f.proposer("a1"))
		require.NoError(t, err)
		require.Equal(t, []raft.NodeID{"b1", "d1"}, chosen[:fixed], "a named node is taken")
	}
}

func TestANewGroupAvoidsAnUnableNodeThatReportsNoSpace(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	f.says("a1", Announcement{})
	f.createTogether(2, "a1")
	require.Zero(t, f.loads()["a1"])
}

func TestTheReplicasOfARemovedNodeGoToNodesWithRoom(t *testing.T) {
	for _, voters := range []uint8{0, 3} {
		for want, space := range map[string]map[raft.NodeID]Space{
			"a1 a2 a6": {"a4": OutOfSpace, "a5": LowOnSpace},
			"a1 a2 a5": {"a4": OutOfSpace, "a5": LowOnSpace, "a6": OutOfSpace},
		} {
			f := newFleet(t, voters, "a1 a2 a3 a4 a5 a6")
			d := f.place("g", "a1", "a2", "a3")
			f.space = space
			f.ask(raft.RemoveMember, "a3", f.Avoided(f.proposer("a1"), []raft.NodeID{"a3"})...)
			f.rests()
			f.requireOn(d, want)
		}
	}
}

func TestANodeThatIsLowOnSpaceIsPreferredToOneThatIsDown(t *testing.T) {
	f := newFleet(t, 0, "a1 a2 a3 a4 a5")
	f.place("g", "a1", "a2", "a3")
	f.contact["a4"] = Silent
	f.space["a5"] = LowOnSpace
	require.Equal(t, []raft.NodeID{"a4"}, f.Avoided(f.proposer("a1"), []raft.NodeID{"a3"}))
}

func TestAFailedNodesReplicaGoesToTheNodeWithMostSpace(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4? a5? a6?")
	d := f.place("g", "a1", "a2", "a3")
	f.space = map[raft.NodeID]Space{"a5": LowOnSpace, "a6": OutOfSpace}
	f.contact["a3"] = Gone
	f.rests()
	f.requireOn(d, "a1 a2 a4")
	f.contact["a2"] = Gone
	f.rests()
	f.requireOn(d, "a1 a4 a5")
}

func TestBalancingWaitsUntilANodeHasRoom(t *testing.T) {
	for _, space := range []Space{LowOnSpace, OutOfSpace} {
		f := newFleet(t, 3, "a1 a2 a3 a4?")
		f.space["a4"] = space
		f.spread(4, 3)
		f.rests()
		require.Zero(t, f.loads()["a4"])
		f.space["a4"] = HasRoom
		f.rests()
		require.Equal(t, 3, f.loads()["a4"])
	}
}

func TestNodesThatAreAllLowOnSpaceAreEvenedOut(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	f.space = map[raft.NodeID]Space{"a1": LowOnSpace, "a2": LowOnSpace, "a3": LowOnSpace, "a4": LowOnSpace}
	f.place("g", "a1", "a2", "a3")
	f.place("h", "a1", "a2", "a3")
	f.rests()
	require.Equal(t, 1, f.loads()["a4"])
}

func TestACopyThatHasBegunIsGivenUpOnlyOnAFullDisk(t *testing.T) {
	for space, want := range map[Space]int{LowOnSpace: 1, OutOfSpace: 0} {
		f := newFleet(t, 3, "a1 a2 a3 a4?")
		f.place("g", "a1", "a2", "a3")
		f.place("h", "a1", "a2", "a3")
		f.claim(f.Placed(f.decides()[0].Group).Definition, 7, "a4")
		f.space["a4"] = space
		f.rests()
		require.Equal(t, want, f.loads()["a4"])
	}
}

func TestARestoredGroupStaysOffANodeThatIsShortOfSpace(t *testing.T) {
	f := newFleet(t, 0, "a1 a2 a3 a4")
	f.space["a4"] = LowOnSpace
	f.spread(3, 3)
	voters, fixed, err := f.Place(nil, 3, f.proposer("a1"))
	require.NoError(t, err)
	f.must(Command{Restore: &Restore{Create: Create{Definition{Name: "r"}, Placement{Replicas: 3}, voters[:fixed], 1}}})
	require.Equal(t, members("a1 a2 a3"), f.Named("r").Members)
}

func TestARestoredGroupWaitsForTheAnswerOfAnAvoidedNode(t *testing.T) {
	f := newFleet(t, 0, "a1 a2 a3")
	f.must(Command{Change: &Change{Unreachable: []raft.NodeID{"a3"}}})
	f.must(Command{Restore: &Restore{Create: Create{Definition{Name: "r"}, Placement{Replicas: 3}, nil, 1}}})
	f.claim(f.Named("r").Definition, Loaded, "a1", "a2")
	require.True(t, f.Named("r").Waits())
}
