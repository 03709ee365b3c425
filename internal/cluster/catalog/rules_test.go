package catalog

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

func directory(id raft.NodeID) (d [16]byte) {
	copy(d[:], id)
	return d
}

// members parses a sorted list of IDs. A learner ends in "?", and one that is to be promoted in "+".
func members(list string) (c raft.Configuration) {
	for word := range strings.FieldsSeq(list) {
		id := raft.NodeID(strings.TrimRight(word, "?+"))
		c.Members = append(c.Members, raft.Member{
			ID: id, Directory: directory(id), Voter: string(id) == word, Promote: strings.HasSuffix(word, "+"),
		})
	}
	return c
}

func peers(caughtUp, lost bool) Peers {
	return Peers{func(raft.NodeID) bool { return caughtUp }, func(raft.NodeID) bool { return lost }}
}

type fixture struct {
	State
	t *testing.T
}

func founded(t *testing.T, nodes string) *fixture {
	f := &fixture{t: t}
	f.must(Command{Found: &Founding{Members: members(nodes), Empty: true}})
	return f
}

func (f *fixture) try(c Command) error {
	f.Version++
	defer f.settle()
	return f.apply(&c, 1000)
}

func (f *fixture) must(c Command) {
	f.t.Helper()
	require.NoError(f.t, f.try(c))
}

func (f *fixture) claim(d Definition, number uint64, nodes ...raft.NodeID) {
	for _, id := range nodes {
		f.must(Command{Register: &Register{Definition: d, Claim: Claim{id, number}}})
	}
}

func (f *fixture) declare(name string) Definition {
	d := Definition{ID: raft.GroupID(len(f.Groups) + 1), Name: name}
	f.claim(d, 7, f.Voters()...)
	return d
}

func (f *fixture) place(name string, nodes ...raft.NodeID) Definition {
	f.must(Command{Create: &Create{Definition{Name: name}, Placement{Replicas: uint16(len(nodes))}, nodes, f.Version}})
	d := f.Named(name).Definition
	f.claim(d, 7, nodes...)
	return d
}

func (f *fixture) tell(d Definition, list string, omitted ...raft.GroupID) {
	at := f.Group(d).At
	f.must(Command{Report: &Report{d, f.Version, at, at + 1, members(list), nil, omitted, 0}})
}

func (f *fixture) ask(kind raft.ChangeKind, id raft.NodeID, unreachable ...raft.NodeID) {
	f.must(Command{Change: &Change{[]raft.MemberChange{{Kind: kind, ID: id, Directory: directory(id)}}, unreachable}})
}

func (f *fixture) enroll(id, replace raft.NodeID) {
	j := Join{ID: id, Directory: directory(id), Follows: f.Latest(id), Replace: replace, Permitted: true}
	f.must(Command{Join: &j})
}

func (f *fixture) rejoin(name raft.NodeID) raft.NodeID {
	id := name.WithDirectory([16]byte{1})
	f.must(Command{Join: &Join{ID: id, Directory: [16]byte{1}, Follows: name, Permitted: true}})
	return id
}

func TestAGroupStartsWithAllVotersOnceAMajorityHasClaimed(t *testing.T) {
	f := founded(t, "n1 n2 n3 n4?")
	d := Definition{ID: 1, Name: "a"}
	f.claim(d, 7, "n1", "n4")
	require.False(t, f.Group(d).Active)
	f.claim(d, 8, "n1", "n2")
	require.True(t, f.Group(d).Active)
	require.Equal(t, members("n1 n2 n3 n4?"), f.Group(d).Members)
	f.claim(d, 9, "n1")
	require.EqualValues(t, 8, f.Group(d).Claim("n1"), "the claim is final")
}

func TestNoGroupStartsUntilAllNodesHaveListedTheirs(t *testing.T) {
	f := &fixture{t: t}
	f.must(Command{Found: &Founding{Members: members("n1 n2")}})
	d := f.declare("a")
	f.must(Command{Listed: "n1"})
	require.False(t, f.Group(d).Active)
	f.must(Command{Listed: "n2"})
	require.True(t, f.Group(d).Active)
}

func TestADroppedGroupFreesItsNameButNotItsID(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	d := f.place("a", "n1", "n2", "n3")
	again := Command{Create: &Create{Definition: Definition{Name: "a"}}}
	require.ErrorIs(t, f.try(again), ErrExists)
	f.must(Command{Drop: &d})
	f.claim(d, 0, "n1")
	require.ErrorContains(t, f.try(again), "still being dropped")
	f.claim(d, 0, "n2", "n3")
	require.Greater(t, f.place("a", "n1").ID, d.ID)
	require.True(t, f.IsDropped(d))
}

func TestADropWaitsForARemovedNodeThatStillVotes(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	d := f.place("a", "n1")
	f.ask(raft.RemoveMember, "n1")
	f.must(Command{Drop: &d})
	require.False(t, f.Stopped(f.Group(d)))
	require.Empty(t, f.PlanOwn(members("n1? n2 n3"), peers(true, false)), "it has to learn of the drop")
	f.ask(raft.RemoveMember, "n1")
	require.True(t, f.Stopped(f.Group(d)))
}

func TestALearnerThatJoinsStaysALearner(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	d := f.declare("a")
	f.tell(d, "n1 n2 n3 n4?")
	f.enroll("n4", "")
	require.Equal(t, Learner, f.role("n4"))
	require.Empty(t, f.Plan(f.Group(d), peers(true, true)))
}

func TestARejoiningNodeGetsOnlyItsOldPlaces(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	a, b := f.declare("a"), f.declare("b")
	f.tell(b, "n1 n2")
	id := f.rejoin("n3")
	require.True(t, f.Places(f.Group(a), id))
	require.False(t, f.Places(f.Group(b), id))
}

func TestAReplacementSwapsTheVoteOfALostNodeInOneStep(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	d := f.declare("a")
	f.tell(d, "n1 n2 n3 n4?")
	f.enroll("n4", "n3")
	require.Empty(t, f.Plan(f.Group(d), peers(false, true)))
	require.Empty(t, f.Plan(f.Group(d), peers(true, false)))
	want := Step{{Kind: raft.PromoteMember, ID: "n4"}, {Kind: raft.RemoveMember, ID: "n3"}}
	require.Equal(t, []Step{want}, f.Plan(f.Group(d), peers(true, true)))
}

func TestASuccessorIsPromotedAfterItsPredecessorWasRemoved(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	d := f.declare("a")
	id := f.rejoin("n3")
	f.tell(d, "n1 n2 n3 "+string(id)+"?")
	f.ask(raft.RemoveMember, "n3")
	f.tell(d, "n1 n2 "+string(id)+"?")
	require.Equal(t, []Step{{addition(f.Node(id))}}, f.Plan(f.Group(d), peers(true, true)))
}

func TestOutdatedReportsChangeNoIntent(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	a, b := f.declare("a"), f.declare("b")
	f.tell(a, "n1 n2")
	f.must(Command{Report: &Report{Definition: a, Members: members("n1 n2 n3")}})
	require.Equal(t, members("n1 n2"), f.Group(a).Members)

	f.ask(raft.DemoteMember, "n3")
	f.must(Command{Report: &Report{Definition: a, Version: f.Version - 1, Since: 1, At: 2, Members: members("n1 n2")}})
	require.True(t, f.Changing(f.Group(a), "n3"), "the leader has not seen the goal")

	f.enroll("n4", "")
	f.must(Command{Drop: &b})
	f.tell(b, "n1 n2 n3 n4+")
	require.Equal(t, Voter, f.role("n4"))
}

func TestAnOmittedGroupKeepsNoNodeInTheCluster(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	a, b := f.declare("a"), f.declare("b")
	f.tell(a, "n1 n2", b.ID)
	require.Equal(t, Removed, f.role("n3"))
	f.tell(b, "n1 n2 n3")
	require.Equal(t, Voter, f.role("n3"), "the group runs after all")
}

func TestANodeStaysWhenItsLastPlacedGroupLeaves(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	f.tell(f.place("a", "n1", "n2"), "n1 n3?")
	require.Len(t, f.Voters(), 3)
}

func TestAPlacedGroupIsCopiedToAReachableNodeFirst(t *testing.T) {
	f := founded(t, "n1 n2 n3 n4")
	d := f.place("a", "n1", "n2")
	f.ask(raft.RemoveMember, "n1", "n3")
	add := Step{f.described(addition(f.Node("n4")))}
	require.Equal(t, []Step{add}, f.Plan(f.Group(d), peers(true, false)))
	require.Empty(t, f.PlanOwn(members("n1 n2 n3 n4"), peers(true, false)))
	require.Len(t, f.Plan(f.Group(d), peers(true, true)), 2, "a lost node is removed in a step of its own")
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	f := founded(t, "n1 n2")
	f.place("a", "n1")
	f.ask(raft.RemoveMember, "n2")
	before := f.clone()
	for _, c := range []raft.MemberChange{
		{Kind: raft.RemoveMember, ID: "n1"},
		{Kind: raft.PromoteMember, ID: "n2"},
		{Kind: raft.SetAddress, ID: "n1", Address: "h\xff:1"},
		{Kind: raft.AddLearner, ID: "n1"},
		{Kind: raft.AddLearner, ID: "n3"},
		{Kind: raft.AddVoter, ID: "n2", Promote: true},
		{Kind: raft.AddLearner, ID: "n2", Replaces: "n1"},
		{Kind: raft.AddLearner, ID: "n2", Promote: true, Replaces: "n9"},
	} {
		require.Error(t, f.try(Command{Change: &Change{Changes: []raft.MemberChange{c}}}), "%+v", c)
	}
	for _, j := range []Join{
		{ID: "n1", Permitted: true},
		{ID: "n2", Directory: directory("n2"), Permitted: true},
		{ID: "n3"},
		{ID: "n3", Address: "h\xff:1", Permitted: true},
	} {
		require.Error(t, f.try(Command{Join: &j}), "%+v", j)
	}
	require.Equal(t, before.Nodes, f.Nodes)
}

func TestAFirstMemberThatHasLeftTheGroupsIsRemoved(t *testing.T) {
	f := &fixture{t: t}
	f.must(Command{Found: &Founding{Members: members("n1 n2 n3")}})
	d := Definition{ID: 1, Name: "a"}
	f.must(Command{Register: &Register{Definition: d, Claim: Claim{"n1", 1}, Started: true, Members: members("n1 n2")}})
	f.tell(d, "n1 n2")
	require.Equal(t, Removed, f.role("n3"))
}

func TestAnyReplicaReportsANodeAddedBeforeItsGroupWasRecorded(t *testing.T) {
	f := &fixture{t: t}
	f.must(Command{Found: &Founding{Members: members("n1")}})
	d := Definition{ID: 1, Name: "a"}
	f.must(Command{Register: &Register{Definition: d, Claim: Claim{"n1", 1}, Started: true, Members: members("n1 n2")}})
	require.True(t, f.AddsOutsider(f.Group(d), members("n1 n2")))
	f.tell(d, "n1 n2")
	require.False(t, f.AddsOutsider(f.Group(d), members("n1 n2")))
}

func TestANodeThatJoinedBeforeTheCatalogStaysInARestoredCluster(t *testing.T) {
	// In format 2, the result must be that of release 0.10.
	for restored, want := range map[bool]Role{true: Voter, false: Removed} {
		f := &fixture{t: t}
		f.must(Command{Found: &Founding{Members: members("n1")}})
		d := Definition{ID: 1, Name: "a"}
		f.must(Command{Register: &Register{Definition: d, Claim: Claim{"n1", 1}, Started: true, Members: members("n1 n2")}})
		f.Target = 3 // Automatic membership begins before the group's first report.
		if restored {
			f.markRestored()
		}
		f.tell(d, "n1 n2")
		require.Equal(t, want, f.role("n2"))
	}
}

func TestAGroupFromBeforeTheCatalogStartsOnlyWithAFounder(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	d := Definition{ID: 1, Name: "a"}
	f.must(Command{Register: &Register{Definition: d, Claim: Claim{"n2", 1}, Inherited: true}})
	f.claim(d, 7, "n3")
	require.False(t, f.Group(d).Active)
	f.must(Command{Register: &Register{Definition: d, Claim: Claim{"n1", 7}, Founder: true}})
	require.True(t, f.Group(d).Active)
}

func TestLeadersThatOmitEachOthersGroupStopReporting(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	a, b := f.declare("a"), f.declare("b")
	f.tell(b, "n1 n2 n3")
	f.tell(a, "n1 n2 n3", b.ID)
	f.tell(b, "n1 n2 n3", a.ID)
	for _, d := range []Definition{a, b} {
		g := f.Group(d)
		require.Nil(t, f.NewReport(g, []raft.ConfigurationEntry{{Configuration: g.Members}}, g.At))
	}
}

func TestAFounderThatDiesBeforeListingHoldsUpNoGroup(t *testing.T) {
	f := founded(t, "n1 n2 n3")
	f.Node("n3").Unlisted = true
	d := Definition{ID: 2, Name: "later"}
	f.claim(d, 7, "n1", "n2")
	require.False(t, f.Group(d).Active, "nothing shows yet who the founders are")

	f.must(Command{Create: &Create{Definition: Definition{Name: "created"}, Request: 1}})
	f.claim(f.Named("created").Definition, 7, "n1", "n2")
	require.True(t, f.Named("created").Active)

	peers := members("n1 n2 n3")
	for i := range peers.Members {
		peers.Members[i].Directory = [16]byte{}
	}
	first := Definition{ID: 1, Name: "first"}
	f.must(Command{Register: &Register{Definition: first, Claim: Claim{"n1", 1}, Started: true, Members: peers}})
	require.True(t, f.Group(d).Active)
}
