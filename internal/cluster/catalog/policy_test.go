package catalog

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// automatic is a cluster with Voters and one group on all nodes.
type automatic struct {
	*fixture
	group    Definition
	contacts map[raft.NodeID]Contact
}

// withVoters returns a cluster of three voters, and the given spares.
func withVoters(t *testing.T, spares ...raft.NodeID) *automatic {
	a := &automatic{fixture: founded(t, "a b c"), contacts: map[raft.NodeID]Contact{}}
	a.group = a.declare("kv")
	for _, id := range a.Voters() {
		a.says(id, func(x *Announcement) { *x = Announcement{Voters: 3, Able: true} })
	}
	for _, id := range spares {
		a.start(id)
	}
	return a
}

func (a *automatic) says(id raft.NodeID, edit func(*Announcement)) {
	x := a.Node(id).Announcement
	edit(&x)
	a.must(Command{Announce: &Announce{id, x}})
}

func (a *automatic) start(id raft.NodeID) {
	a.enroll(id, "")
	a.says(id, func(x *Announcement) { *x = Announcement{Voters: 3, Able: true} })
	a.follow()
}

func (a *automatic) leave(ids ...raft.NodeID) {
	for _, id := range ids {
		a.says(id, func(x *Announcement) { x.Leaving = true })
	}
}

func (a *automatic) contact(id raft.NodeID) Contact { return a.contacts[id] }

func (a *automatic) decide() {
	if d := a.Decide(a.contact, hasRoom, &Overflows{}); d != nil {
		a.must(Command{Assign: d})
	}
}

// follow makes and reports the group's changes until none is left.
func (a *automatic) follow() {
	for {
		g := a.Group(a.group)
		roles := map[raft.NodeID]string{}
		for _, m := range g.Members.Members {
			roles[m.ID] = map[bool]string{false: "?"}[m.Voter]
		}
		steps := a.Plan(g, peers(true, false))
		for _, step := range steps[:min(1, len(steps))] {
			for _, c := range step {
				roles[c.ID] = map[bool]string{false: "?"}[c.Kind == raft.PromoteMember]
				if c.Kind == raft.RemoveMember {
					delete(roles, c.ID)
				}
			}
		}
		var list string
		for _, id := range slices.Sorted(maps.Keys(roles)) {
			list += string(id) + roles[id] + " "
		}
		a.tell(a.group, list)
		require.GreaterOrEqual(a.t, len(a.Group(a.group).Members.Voters()), min(3, len(a.Voters())))
		if len(steps) == 0 {
			return
		}
	}
}

// settled runs the policy to its end, and returns the group's voters.
func (a *automatic) settled() string {
	for range 10 {
		if a.follow(); a.Decide(a.contact, hasRoom, &Overflows{}) == nil {
			return fmt.Sprint(a.Group(a.group).Members.Voters())
		}
		a.decide()
	}
	require.Fail(a.t, "the policy flaps")
	return ""
}

func (a *automatic) viewOf(id raft.NodeID) View {
	return View{
		Self: id, Own: a.Group(a.group).Members, Holds: func(Definition) bool { return true },
		Reaches: func(id raft.NodeID) bool { return a.contact(id) == Answers },
	}
}

func TestAVoterWithoutASpareKeepsItsVoteUntilOneHasCaughtUp(t *testing.T) {
	a := withVoters(t)
	require.NotEmpty(t, a.DelaysStop(a.viewOf("a")))
	a.leave("a")
	require.Empty(t, a.DelaysStop(a.viewOf("a")))
	a.contacts["a"] = Gone
	a.enroll("d", "")
	require.Equal(t, "[a b c]", a.settled())
	a.says("d", func(x *Announcement) { x.Able = true })
	require.Contains(t, a.DelaysReadiness(a.viewOf("d")), "voter a")
	a.decide()
	require.Contains(t, a.DelaysReadiness(a.viewOf("d")), "d to get its vote")
	require.Equal(t, "[b c d]", a.settled())
	require.Empty(t, a.DelaysReadiness(a.viewOf("d")))
	require.True(t, a.Node("a").Forgotten)
}

func TestAVoterThatIsNotAbleHidesNoOtherIncomingVote(t *testing.T) {
	a := withVoters(t, "d")
	a.contacts["c"] = Lost
	a.decide()
	a.says("a", func(x *Announcement) { x.Able = false })
	for _, id := range []raft.NodeID{"b", "d"} {
		v := a.viewOf(id)
		v.Own.Joint = true // Every voter then counts as incoming.
		require.Contains(t, a.DelaysReadiness(v), "to get its vote", id)
	}
}

func TestAllVotersHandOverInOneJointChange(t *testing.T) {
	a := withVoters(t, "d", "e", "f", "g")
	a.leave("a", "b", "c", "g")
	require.NotEmpty(t, a.DelaysStop(a.viewOf("a")))
	require.Empty(t, a.DelaysStop(a.viewOf("g")))
	a.decide()
	steps := a.Plan(a.Group(a.group), peers(true, false))
	require.Len(t, steps, 1)
	require.Len(t, steps[0], 6)
	require.NotEmpty(t, a.DelaysStop(a.viewOf("a")))
	require.Equal(t, "[d e f]", a.settled())
	require.Empty(t, a.DelaysStop(a.viewOf("a")))
}

func TestALeavingVoterDoesNotWaitForAGroupWithoutAMajority(t *testing.T) {
	a := withVoters(t, "d")
	a.leave("a", "b", "c", "d")
	a.tell(a.group, "a b c d")
	v := a.viewOf("a")
	require.Contains(t, a.DelaysStop(v), "giving up a vote")
	a.contacts["b"] = Gone
	a.contacts["c"] = Gone
	require.Empty(t, a.DelaysStop(v))
}

func TestNoVoteIsTakenBeforeItsSuccessorHasCaughtUp(t *testing.T) {
	a := withVoters(t, "d")
	a.leave("a")
	a.decide()
	require.Empty(t, a.Plan(a.Group(a.group), peers(false, true)))
	require.Empty(t, a.PlanOwn(a.Group(a.group).Members, peers(false, true)))
}

func TestALeavingVoterStaysWhileADeadOneIsReplaced(t *testing.T) {
	a := withVoters(t, "d")
	a.contacts["c"] = Lost
	a.leave("a")
	a.decide()
	require.NotEmpty(t, a.DelaysStop(a.viewOf("a")), "the joint change needs it")
	require.Equal(t, "[a b d]", a.settled())
	require.Empty(t, a.DelaysStop(a.viewOf("a")))
}

func TestALeavingNodeStaysWhileAJointChangeCountsItsVote(t *testing.T) {
	a := withVoters(t, "d")
	a.leave("a")
	a.decide()
	a.follow()
	v := a.viewOf("a")
	require.Empty(t, a.DelaysStop(v))

	v.Own = raft.Configuration{Joint: true, Members: []raft.Member{
		{ID: "a", WasVoter: true},
		{ID: "b", WasVoter: true, Voter: true},
		{ID: "c", WasVoter: true, Voter: true},
		{ID: "d", Voter: true},
	}}
	require.Contains(t, a.DelaysStop(v), "to get its vote")
}

func TestASpareThatLeavesDuringItsPromotionHandsTheVoteOn(t *testing.T) {
	a := withVoters(t, "d", "e")
	a.leave("a")
	a.decide()
	a.leave("e")
	a.decide()
	require.NotEmpty(t, a.DelaysStop(a.viewOf("e")), "the group's leader may have read the first decision")
	a.tell(a.group, "a? b c d? e")
	require.Equal(t, "[b c d]", a.settled())
	require.Equal(t, Removed, a.Node("e").Fixed)
	require.Empty(t, a.DelaysStop(a.viewOf("e")))
}

func TestASpareThatDiesDuringItsPromotionIsNotForgottenBeforeTheGroupReports(t *testing.T) {
	a := withVoters(t, "d", "e")
	a.leave("a")
	a.decide()
	a.contacts["e"] = Gone
	a.decide()
	a.decide()
	a.tell(a.group, "a? b c d? e")
	require.Empty(t, a.Plan(a.Group(a.group), peers(false, false)), "e keeps its vote until d has caught up")
	require.Equal(t, "[b c d]", a.settled())
	require.True(t, a.Node("e").Forgotten)
}

func TestADecisionFromAnOutdatedStateIsIgnored(t *testing.T) {
	a := withVoters(t, "d")
	a.leave("a")
	late := a.Decide(a.contact, hasRoom, &Overflows{})
	a.leave("d")
	a.must(Command{Assign: late})
	require.Equal(t, []raft.NodeID{"a", "b", "c"}, a.Voters())
}

func TestOnlyALongSilenceCostsAVote(t *testing.T) {
	a := withVoters(t, "d")
	a.contacts["a"] = Silent
	require.Equal(t, "[a b c]", a.settled())
	a.contacts["a"] = Lost
	a.contacts["d"] = Silent
	require.Equal(t, "[a b c]", a.settled())
	a.contacts["a"] = Silent // A new leader has begun to count.
	a.contacts["d"] = Answers
	require.Equal(t, "[b c d]", a.settled())
}

func TestTheTargetChangesOnceAllRunningNodesAgree(t *testing.T) {
	a := withVoters(t, "d", "e", "f")
	a.contacts["f"] = Lost
	for _, id := range []raft.NodeID{"a", "b", "c", "d", "e"} {
		require.Equal(t, "[a b c]", a.settled())
		a.says(id, func(x *Announcement) { x.Voters = 5 })
	}
	require.Equal(t, "[a b c d e]", a.settled())
	for _, id := range []raft.NodeID{"a", "b", "c", "d", "e", "f"} {
		require.True(t, a.Automatic())
		a.says(id, func(x *Announcement) { x.Voters = 0 })
	}
	require.False(t, a.Automatic())
}

func TestAdoptionTakesNoVoteUntilAllAgreeAndKeepsAnOperatorsLearners(t *testing.T) {
	a := &automatic{fixture: founded(t, "a b c d"), contacts: map[raft.NodeID]Contact{}}
	a.group = a.declare("kv")
	a.ask(raft.DemoteMember, "d")
	a.follow()
	a.says("a", func(x *Announcement) { *x = Announcement{Voters: 1, Able: true} })
	require.Equal(t, "[a b c]", a.settled())
	for _, id := range []raft.NodeID{"a", "b", "c", "d"} {
		a.says(id, func(x *Announcement) { *x = Announcement{Voters: 3, Able: true} })
	}
	a.leave("a")
	require.Equal(t, "[a b c]", a.settled())
}

func TestVotersSpreadOverZones(t *testing.T) {
	a := withVoters(t, "d", "e", "f")
	for id, zone := range map[raft.NodeID]string{"a": "x", "b": "x", "c": "x", "d": "y", "e": "z", "f": "z"} {
		a.says(id, func(x *Announcement) { x.Zone = zone })
	}
	require.Equal(t, "[c d f]", a.settled())
	a.leave("f")
	require.Equal(t, "[c d e]", a.settled())
}

func TestAnOperatorsRoleWins(t *testing.T) {
	a := withVoters(t, "d")
	a.says("d", func(x *Announcement) { x.Able = false })
	a.ask(raft.PromoteMember, "d")
	a.decide()
	require.Nil(t, a.Decide(a.contact, hasRoom, &Overflows{}), "the policy waits for d to catch up")
	a.says("d", func(x *Announcement) { x.Able = true })
	require.Equal(t, "[b c d]", a.settled())
	a.contacts["d"] = Lost
	require.Equal(t, "[a b c]", a.settled())
	a.contacts["d"] = Answers
	require.Equal(t, "[b c d]", a.settled())
	a.ask(raft.DemoteMember, "a")
	a.leave("b")
	require.Equal(t, "[b c d]", a.settled())
	a.tell(a.group, "b c d") // An operator has removed it from the group.
	_, err := a.CheckJoin(&Join{ID: "a", Directory: directory("a"), Permitted: true})
	require.ErrorIs(t, err, ErrRemoved)
}

func TestAThousandReplacementsLeaveTheCatalogBounded(t *testing.T) {
	a := withVoters(t, "removed")
	a.ask(raft.RemoveMember, "removed")
	running := a.Voters()
	for i := range 1200 {
		id := raft.NodeID(fmt.Sprintf("n%04d", i))
		a.start(id)
		a.leave(running[0])
		a.settled()
		a.contacts[running[0]] = Lost
		running = append(running[1:], id)
	}
	require.Equal(t, "[n1197 n1198 n1199]", a.settled())
	require.Len(t, a.Nodes, 3+maxAbsentSpares+maxForgottenNodes+1)
	require.Len(t, a.Group(a.group).Members.Members, 3+maxAbsentSpares)
	require.Empty(t, a.Group(a.group).Goals)
	_, err := a.CheckJoin(&Join{ID: "removed", Directory: directory("removed"), Permitted: true})
	require.ErrorIs(t, err, ErrRemoved)
	for _, id := range []raft.NodeID{"n0001", "n1100"} { // Only the second still has a record.
		a.contacts[id] = Answers
		a.start(id)
		require.Equal(t, Learner, roleIn(a.Group(a.group).Members, id))
	}
}

func TestOnlyAnAnnouncementNeedsFormat2(t *testing.T) {
	m, err := machineAfter(sampleEntry())
	require.NoError(t, err)
	require.EqualValues(t, basicFormat, m.State().format())
	body, _ := Entry([]Command{
		{Announce: &Announce{"n1", Announcement{Voters: 3, Zone: "z", Able: true}}},
		{Assign: &Assign{Basis: 5, Nodes: []Assignment{{"n2", Learner, true}}}},
	}, 1<<20)
	const golden = "020200000000000000000001026e3103017a02000000000000000000000000010501026e3201010000"
	require.Equal(t, golden, hex.EncodeToString(body))
	require.NoError(t, m.Apply([]statemachine.Entry{{Index: 2, Body: body}}, 2, make([]statemachine.Result, 1)))
	image, err := m.Image()
	require.NoError(t, err)
	var restored Machine
	require.NoError(t, restored.Restore(image))
	require.True(t, restored.State().Automatic())
	require.Equal(t, m.State().Nodes, restored.State().Nodes)
}

func hasRoom(raft.NodeID) Space { return HasRoom }
