package catalog

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// fleet is a catalog with the policy and the leaders of its placed groups. A node's zone is its name's first letter.
type fleet struct {
	*fixture
	voters    uint8
	contact   map[raft.NodeID]Contact
	space     map[raft.NodeID]Space
	overflows Overflows
	// actual are the groups' committed members.
	actual map[raft.GroupID]raft.Configuration
	// swaps counts the changes that have moved a vote.
	swaps int
}

func newFleet(t *testing.T, voters uint8, nodes string) *fleet {
	f := &fleet{
		fixture: founded(t, nodes), voters: voters, space: map[raft.NodeID]Space{},
		contact: map[raft.NodeID]Contact{}, actual: map[raft.GroupID]raft.Configuration{},
	}
	f.Extended = true // The learners are spares, and no operator has demoted them.
	for id := range strings.FieldsSeq(nodes) {
		f.says(raft.NodeID(strings.TrimSuffix(id, "?")), Announcement{Able: true})
	}
	return f
}

func (f *fleet) says(id raft.NodeID, a Announcement) {
	a.Voters = f.voters
	a.Zone = string(id[:1])
	f.must(Command{Announce: &Announce{id, a}})
}

func (f *fleet) starts(id raft.NodeID) {
	f.contact[id] = Answers
	f.enroll(id, raft.None)
	f.says(id, Announcement{Able: true, Starting: true})
}

func (f *fleet) leaves(ids ...raft.NodeID) {
	for _, id := range ids {
		f.says(id, Announcement{Able: true, Leaving: true})
	}
}

func (f *fleet) runs(id raft.NodeID) bool { return f.contact[id] == Answers }

func (f *fleet) spaceOf(id raft.NodeID) Space { return f.space[id] }

func (f *fleet) proposer(id raft.NodeID) Proposer {
	return Proposer{Self: id, Reaches: f.runs, Space: f.spaceOf}
}

func (f *fleet) view(id raft.NodeID) View { return View{Self: id, Reaches: f.runs} }

// spread creates groups where Place puts them.
func (f *fleet) spread(groups, replicas int) {
	for range groups {
		nodes, _, err := f.Place(nil, replicas, f.proposer(""))
		require.NoError(f.t, err)
		f.place(fmt.Sprint("g", len(f.Groups)), nodes...)
	}
}

// decides applies the policy's next decision, after a round trip through its encoding.
func (f *fleet) decides() []Move {
	a := f.Decide(func(id raft.NodeID) Contact { return f.contact[id] }, f.spaceOf, &f.overflows)
	if a == nil {
		return nil
	}
	var c Command
	require.NoError(f.t, decode(encode(extendedFormat, (&Command{Assign: a}).Code), c.Code))
	f.must(c)
	return a.Moves
}

func (f *fleet) members(g *Group) raft.Configuration {
	if c, changed := f.actual[g.ID]; changed {
		return c
	}
	return g.Members
}

// leads lets a group's leader report or make a change, as of the state that it has read.
func (f *fleet) leads(read *State, d Definition) (acted bool) {
	g := read.Group(d)
	c := f.members(g)
	if !(&Group{Members: c}).HasMajority(f.runs) {
		return false
	}
	if r := read.NewReport(g, []raft.ConfigurationEntry{{Configuration: c}}, g.At+1); r != nil {
		r.Term = 1
		f.must(Command{Report: r})
		f.claim(d, 7, c.Learners()...)
		return true
	}
	for _, step := range read.Plan(g, Peers{f.runs, func(id raft.NodeID) bool { return f.contact[id] >= Lost }}) {
		next := changed(c, step)
		callsDead := func(x raft.MemberChange) bool { return adds(x.Kind) && !f.runs(x.ID) }
		if (&Group{Members: next}).HasMajority(f.runs) && !slices.ContainsFunc(step, callsDead) {
			f.actual[g.ID] = next
			f.swaps += oneIf(!slices.Equal(c.Voters(), next.Voters()))
			return true
		}
	}
	return false
}

func changed(c raft.Configuration, step Step) raft.Configuration {
	c = c.Clone()
	for _, x := range step {
		c.Members = slices.DeleteFunc(c.Members, func(m raft.Member) bool { return m.ID == x.ID })
		if x.Kind != raft.RemoveMember {
			votes := x.Promote || x.Kind == raft.PromoteMember
			c.Members = append(c.Members, raft.Member{ID: x.ID, Directory: directory(x.ID), Voter: votes})
		}
	}
	slices.SortFunc(c.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	return c
}

// rests runs the policy and the leaders until they have nothing to do.
func (f *fleet) rests() {
	f.t.Helper()
	for range 1000 {
		version := f.Version
		f.decides()
		acted := false
		for _, g := range slices.Clone(f.Groups) {
			acted = f.leads(&f.State, g.Definition) || acted
			for _, c := range slices.Clone(g.Claims) {
				if f.runs(c.Node) && f.mayRelease(f.Group(g.Definition), c.Node) {
					f.claim(g.Definition, 0, c.Node)
				}
			}
		}
		if !acted && version == f.Version {
			return
		}
	}
	require.FailNow(f.t, "the replicas keep moving")
}

func (f *fleet) requireOn(d Definition, list string) {
	f.t.Helper()
	require.Equal(f.t, members(list), f.members(f.Group(d)))
	require.Empty(f.t, f.Group(d).Goals)
}

func (f *fleet) loads() map[raft.NodeID]int {
	loads := map[raft.NodeID]int{}
	for g := range f.placed {
		for _, id := range g.Members.Voters() {
			loads[id]++
		}
	}
	return loads
}

func zonesOf(ids []raft.NodeID) int {
	zones := map[byte]bool{}
	for _, id := range ids {
		zones[id[0]] = true
	}
	return len(zones)
}

func TestReplicasAreSpreadOverZonesAlsoAfterARemoval(t *testing.T) {
	for _, voters := range []uint8{0, 3} {
		f := newFleet(t, voters, "a1 a2 b1 b2 c1 c2")
		f.rests()
		f.spread(8, 3)
		require.Equal(t, map[raft.NodeID]int{"a1": 4, "a2": 4, "b1": 4, "b2": 4, "c1": 4, "c2": 4}, f.loads())
		f.ask(raft.RemoveMember, "c1")
		f.rests()
		require.Equal(t, map[raft.NodeID]int{"a1": 4, "a2": 4, "b1": 4, "b2": 4, "c2": 8}, f.loads())
		for g := range f.placed {
			require.Equal(t, 3, zonesOf(g.Members.Voters()))
		}
	}
}

func TestSparesVoteInPlacedGroups(t *testing.T) {
	f := newFleet(t, 1, "a1 a2? a3? a4?")
	f.ask(raft.DemoteMember, "a4")
	_, _, err := f.Place([]raft.NodeID{"a4"}, 1, f.proposer(""))
	require.ErrorContains(t, err, "among the voters and spares")
	f.spread(1, 3)
	d := f.Groups[0].Definition
	f.rests()
	f.requireOn(d, "a1 a2 a3")

	f.voters = 0
	for _, id := range []raft.NodeID{"a1", "a2", "a3", "a4"} {
		f.says(id, Announcement{})
	}
	require.False(t, f.Automatic())
	f.rests()
	f.requireOn(d, "a1 a2 a3")
}

func TestALeavingNodeWaitsForAllItsReplicasToMove(t *testing.T) {
	f := newFleet(t, 3, "a0 a1 a2 a3? a4? a5? a6? a7? a8? a9?")
	f.spread(20, 3)
	leaving := []raft.NodeID{"a0", "a1", "a2", "a3", "a4", "a5", "a6"}
	f.leaves(leaving...)
	require.Len(t, f.decides(), 42)
	for _, id := range leaving {
		require.Contains(t, f.movesDelayStop(f.view(id)), "to be copied")
	}
	f.rests()
	require.Equal(t, map[raft.NodeID]int{"a7": 20, "a8": 20, "a9": 20}, f.loads())
	require.LessOrEqual(t, f.swaps, 20, "a group moves all its votes in one change")
	for _, id := range leaving {
		require.Empty(t, f.movesDelayStop(f.view(id)))
	}
}

func TestAMoveIsRedirectedOrCancelled(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4? a5?")
	d := f.place("g", "a1", "a2", "a3")
	f.leaves("a1")
	require.Equal(t, []Move{{d.ID, "a1", "a5"}}, f.decides())
	f.leaves("a5")
	require.Contains(t, f.movesDelayStop(f.view("a5")), "to be cancelled")
	require.Equal(t, []Move{{d.ID, "a5", "a4"}}, f.decides())
	require.Contains(t, f.movesDelayStop(f.view("a5")), "to confirm")
	f.contact["a4"] = Lost
	require.Equal(t, []Move{{d.ID, "a4", "a1"}}, f.decides())
	f.rests()
	f.requireOn(d, "a1 a2 a3")
	require.Empty(t, f.movesDelayStop(f.view("a1")), "no node can take the replica")

	f.contact["a4"] = Answers
	require.Equal(t, []Move{{d.ID, "a1", "a4"}}, f.decides())
	f.leads(&f.State, d)
	f.starts("a1")
	require.Equal(t, []Move{{d.ID, "a4", "a1"}}, f.decides())
	f.rests()
	f.requireOn(d, "a1 a2 a3")
	require.Zero(t, f.swaps)
}

func TestADeadNodesReplicasAreRebuiltWhenWaitingIsPointless(t *testing.T) {
	for name, event := range map[string]func(*fleet){
		"it is gone":    func(f *fleet) { f.contact["a1"] = Gone },
		"a node starts": func(f *fleet) { f.starts("a4") },
		"many are absent": func(f *fleet) {
			for i := range maxAbsentSpares {
				id := raft.NodeID(fmt.Sprint("x", i))
				f.starts(id)
				f.contact[id] = Lost
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, 3, "a1 a2 a3 a4?")
			d := f.place("g", "a1", "a2", "a3")
			f.contact["a1"] = Lost
			f.rests()
			f.requireOn(d, "a1 a2 a3")
			require.Contains(t, f.movesDelayReadiness(f.view("a4")), `a1 to answer, or for its replica of group "g"`)
			event(f)
			f.rests()
			f.requireOn(d, "a2 a3 a4")
			require.Equal(t, 1, f.swaps)
			require.Empty(t, f.movesDelayReadiness(f.view("a4")))
		})
	}
}

func TestAGroupThatIsBrieflyOutOfReachDelaysReadiness(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4? a5?")
	f.place("g", "a3", "a4", "a5")
	f.contact["a4"] = Lost
	f.contact["a5"] = Silent
	f.rests()
	require.Contains(t, f.movesDelayReadiness(f.view("a1")), `group "g"`)
}

func TestAGroupWithoutAMajorityDelaysNothing(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4? a5?")
	d := f.place("g", "a3", "a4", "a5")
	f.contact["a4"] = Gone
	f.contact["a5"] = Gone
	f.leaves("a3")
	f.rests()
	f.requireOn(d, "a3 a4 a5")
	require.Empty(t, f.movesDelayStop(f.view("a3")))
	require.Empty(t, f.movesDelayReadiness(f.view("a1")))
}

func TestANewNodeTakesItsShareOneMoveAtATimeAndZonesFirst(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 b1 b2?")
	f.spread(6, 2)
	crowded := f.place("crowded", "a1", "a2")
	f.starts("b3")
	moves := f.decides()
	require.Len(t, moves, 1)
	require.Equal(t, crowded.ID, moves[0].Group)
	require.Empty(t, f.decides())
	f.rests()
	require.Equal(t, 2, f.loads()["b3"])
	require.Equal(t, 2, f.swaps)
}

func TestANodeWithANewDiskGetsItsReplicasBack(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	d := f.place("g", "a2", "a3", "a4")
	id := f.rejoin("a4")
	f.says(id, Announcement{Able: true})
	f.rests()
	require.Equal(t, members("a2 a3 a4"), f.Group(d).Members, "the old directory still answers")
	f.contact["a4"] = Lost
	f.rests()
	f.requireOn(d, "a2 a3 "+string(id))
	require.Equal(t, 1, f.swaps)
}

func TestAReplicaDoesNotMoveBackBeforeItsClaimIsReleased(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	d := f.place("g", "a1", "a2", "a3")
	f.claim(d, 7, "a4")
	f.Group(d).Term = 1
	f.contact["a3"] = Gone
	require.Empty(t, f.decides())
	f.claim(d, 0, "a4")
	require.Equal(t, []Move{{Group: d.ID, From: "a3", To: "a4"}}, f.decides())
}

func TestAMoveIsIgnoredIfItsTargetHasLeftTheGroupSinceTheDecision(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	d := f.place("g", "a1", "a2", "a3")
	f.leaves("a3")
	f.decides()
	f.leads(&f.State, d) // adds a4
	f.leads(&f.State, d) // reports that
	f.starts("a3")
	require.Equal(t, []Move{{d.ID, "a4", "a3"}}, f.decides())
	f.leads(&f.State, d) // reports that a3 still votes
	f.leads(&f.State, d) // removes a4

	f.contact["a3"] = Gone
	late := f.Decide(func(id raft.NodeID) Contact { return f.contact[id] }, f.spaceOf, &f.overflows)
	require.Equal(t, []Move{{d.ID, "a3", "a4"}}, late.Moves)
	f.leads(&f.State, d) // reports the removal, so a4 deletes its replica
	f.must(Command{Assign: late})
	require.True(t, f.mayRelease(f.Group(d), "a4"))
	f.rests()
	f.requireOn(d, "a1 a2 a4")
}

func TestAMissingReplicaAvoidsANodeThatStillHasAClaim(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4? a5?")
	d := f.place("g", "a1", "a2", "a3")
	f.claim(d, 7, "a4")
	f.Group(d).Term = 1
	f.ask(raft.RemoveMember, "a3")
	require.Equal(t, []raft.NodeID{"a1", "a2", "a5"}, f.plannedVoters(f.Group(d)))
	f.ask(raft.RemoveMember, "a5")
	require.Equal(t, []raft.NodeID{"a1", "a2", "a4"}, f.plannedVoters(f.Group(d)), "no other node is left")
}

func TestAReplicaThatReturnsToANodeHasAVoteFloor(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3 a4?")
	d := f.place("g", "a1", "a2", "a3")
	require.Zero(t, f.Group(d).VoteFloor())
	f.leaves("a3")
	f.rests()
	f.requireOn(d, "a1 a2 a4")
	removal := raft.EntryID{Index: f.Group(d).At, Term: 1}
	f.starts("a3")
	f.leaves("a4")
	require.Equal(t, []Move{{d.ID, "a4", "a3"}}, f.decides())
	require.Equal(t, removal, f.Group(d).VoteFloor())
}

func TestANewAddressOutlastsACancelledRemoval(t *testing.T) {
	moved := raft.MemberChange{Kind: raft.SetAddress, ID: "d", Address: "new:1"}
	t.Run("a move is cancelled", func(t *testing.T) {
		f := newFleet(t, 3, "a b c d?")
		d := f.place("g", "a", "b", "d")
		f.must(Command{Change: &Change{Changes: []raft.MemberChange{moved}}})
		f.leaves("d")
		require.Equal(t, []Move{{d.ID, "d", "c"}}, f.decides())
		f.leaves("c")
		require.Equal(t, []Move{{d.ID, "c", "d"}}, f.decides())
		require.Equal(t, []Step{{moved}}, f.Plan(f.Group(d), peers(true, false)))
	})
	t.Run("a forgotten node returns", func(t *testing.T) {
		a := withVoters(t, "d")
		a.must(Command{Change: &Change{Changes: []raft.MemberChange{moved}}})
		a.contacts["d"] = Gone
		a.decide()
		require.True(t, a.Node("d").Forgotten)
		a.enroll("d", "")
		require.Equal(t, []Step{{moved}}, a.Plan(a.Group(a.group), peers(true, false)))
	})
}

func TestRandomDeploymentsKeepAndSpreadAllReplicas(t *testing.T) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			f := newFleet(t, 3, "a1 a2? b1 c1 c2?")
			f.spread(4, 3)
			f.spread(1, 1)
			f.churn(rand.New(rand.NewPCG(seed, 0)))
			for _, id := range f.hosts(nil) {
				f.starts(id)
			}
			for _, id := range []raft.NodeID{"a-last", "b-last", "c-last"} {
				f.starts(id)
			}
			f.rests()
			loads := f.loads()
			for g := range f.placed {
				require.Empty(t, g.Goals)
				require.Empty(t, g.Members.Learners())
				require.Len(t, g.Members.Voters(), int(g.Placement.Replicas))
				require.Equal(t, int(g.Placement.Replicas), zonesOf(g.Members.Voters()))
			}
			for _, a := range f.hosts(nil) {
				require.Empty(t, f.movesDelayReadiness(f.view(a)))
				for _, b := range f.hosts(nil) {
					require.True(t, a[0] != b[0] || loads[a] <= loads[b]+1, "%v", loads)
				}
			}
		})
	}
}

// churn starts and stops nodes, while leaders act on outdated states. No group may lose a vote.
func (f *fleet) churn(rng *rand.Rand) {
	read := map[raft.GroupID]*State{}
	for i := range 300 {
		hosts := f.hosts(nil)
		id := hosts[rng.IntN(len(hosts))]
		g := f.Groups[rng.IntN(len(f.Groups))]
		switch event := rng.IntN(40); {
		case event == 0:
			f.starts(raft.NodeID(fmt.Sprintf("%c-%d", 'a'+rng.IntN(3), i)))
		case event <= 2:
			f.starts(id)
		case event == 3 && f.runs(id):
			f.says(id, Announcement{Able: rng.IntN(2) == 0})
		case event <= 5 && f.runs(id):
			f.leaves(id)
		case event <= 7:
			f.contact[id] = min(Gone, f.contact[id]+Contact(1+rng.IntN(2)))
		case event <= 15:
			f.decides()
		case read[g.ID] == nil:
			read[g.ID] = f.clone()
		default:
			f.leads(read[g.ID], g.Definition)
			delete(read, g.ID)
		}
		for j, want := range []int{3, 3, 3, 3, 1} {
			require.Len(f.t, f.members(&f.Groups[j]).Voters(), want)
			require.Len(f.t, f.plannedVoters(&f.Groups[j]), want)
		}
	}
}

func TestReplicasWaitForANodeThatRestartsAlone(t *testing.T) {
	restarting := Announcement{Able: true, Leaving: true, Starting: true}
	for name, c := range map[string]struct {
		event func(*fleet)
		moves bool
	}{
		"it is alone":               {func(*fleet) {}, false},
		"it is absent":              {func(f *fleet) { f.contact["a1"] = Lost }, false},
		"another has just returned": {func(f *fleet) { f.says("a2", Announcement{Starting: true}) }, false},
		"it lacks the option":       {func(f *fleet) { f.leaves("a1") }, true},
		"it stays away":             {func(f *fleet) { f.contact["a1"] = Gone }, true},
		"another stops":             {func(f *fleet) { f.says("a5", restarting) }, true},
		"another has just crashed":  {func(f *fleet) { f.contact["a2"] = Silent }, true},
		"another replica is full":   {func(f *fleet) { f.says("a2", Announcement{}) }, true},
		"it is replaced": {func(f *fleet) {
			f.contact["a1"] = Lost
			f.starts("a6")
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, 3, "a1 a2 a3 a4? a5?")
			f.place("g", "a1", "a2", "a3")
			f.says("a1", restarting)
			c.event(f)
			if f.runs("a1") {
				require.Equal(t, c.moves, f.movesDelayStop(f.view("a1")) != "")
			}
			require.Equal(t, c.moves, len(f.decides()) > 0)
		})
	}
}

func TestAGroupThatNeedsARestartingNodeMoves(t *testing.T) {
	f := newFleet(t, 3, "a1 a2 a3")
	f.place("one", "a1")
	f.place("two", "a1", "a2")
	f.says("a1", Announcement{Able: true, Leaving: true, Starting: true})
	require.NotEmpty(t, f.movesDelayStop(f.view("a1")))
	f.rests()
	require.Zero(t, f.loads()["a1"])
}
