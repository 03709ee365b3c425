package diagnosis

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

type ids = []raft.NodeID

// healthy returns the view of n1 in a cluster of voters with one group.
func healthy(nodes int) *View {
	v := &View{Self: "n1", Address: "n1:7412", ElectionTimeout: 500 * time.Millisecond, Groups: []Group{{Name: "kv"}}}
	for i := 1; i <= nodes; i++ {
		id := raft.NodeID(fmt.Sprint("n", i))
		v.Groups[0].Members.Members = append(v.Groups[0].Members.Members, raft.Member{ID: id, Voter: true})
		if i > 1 {
			v.Peers = append(v.Peers, Peer{ID: id, Address: string(id) + ":7412", Reached: true})
		}
	}
	return v
}

func (v *View) miss(nodes ...raft.NodeID) {
	for _, id := range nodes {
		p := v.peer(id)
		p.Reached, p.Missed, p.Why = false, true, string(id)+": connection refused"
	}
}

func (v *View) demoteLast() {
	v.Peers[len(v.Peers)-1].Spare = true
	v.Groups[0].Members.Members[len(v.Peers)].Voter = false
}

// requireProblems compares a list with patterns, in which "…" stands for any text.
func requireProblems(t *testing.T, want []string, got []model.Problem) {
	t.Helper()
	require.Len(t, got, len(want))
	for i, pattern := range want {
		rest := Line(got[i]) + "; " + got[i].Next
		for part := range strings.SplitSeq(pattern, "…") {
			require.Contains(t, rest, part)
			_, rest, _ = strings.Cut(rest, part)
		}
	}
}

func TestAMembersProblems(t *testing.T) {
	const margin = "warning [no_margin] n3, group kv: 2 of 3 voters are reachable: writes stop if one more fails"
	for name, x := range map[string]struct {
		nodes  int
		change func(*View)
		want   []string
	}{
		"healthy":         {3, func(*View) {}, nil},
		"one node":        {1, func(*View) {}, nil},
		"briefly unheard": {3, func(v *View) { v.Peers[0].Reached = false }, nil},
		"a voter is down": {3, func(v *View) { v.miss("n3") }, []string{
			"problem [member_down] n3: is unreachable: connection refused…member replace n3 NEW=HOST:PORT", margin}},
		"a voter is down, with Voters": {3, func(v *View) { v.miss("n3"); v.Voters = 3 },
			[]string{"[member_down]…start a new node with the same settings", margin}},
		"one of five is down": {5, func(v *View) { v.miss("n3") }, []string{"[member_down] n3"}},
		"two of five are down": {5, func(v *View) { v.miss("n3", "n4") },
			[]string{"[member_down] n3", "[member_down] n4", "[no_margin] n3, n4, group kv: 3 of 5"}},
		"a learner is down": {4, func(v *View) { v.demoteLast(); v.miss("n4") },
			[]string{"warning [member_down] n4…member remove n4"}},
		"a spare is down": {4, func(v *View) { v.demoteLast(); v.miss("n4"); v.Voters = 3 },
			[]string{"warning [member_down] n4…forgets it"}},
		"a voter rejoins": {3, func(v *View) { v.miss("n3"); v.Peers = append(v.Peers, Peer{ID: "n3~5f0c91ab"}) },
			[]string{margin}},
		"a hostile name": {4, func(v *View) { v.demoteLast(); v.Peers[2].ID = "$(x)"; v.miss("$(x)") },
			[]string{"member remove NODE"}},

		"two voters":          {2, func(*View) {}, []string{"warning [two_voters] n1, n2, group kv…member add NEW="}},
		"two voters, learner": {3, (*View).demoteLast, []string{"[two_voters]…member promote n3"}},
		"two voters wanted":   {2, func(v *View) { v.Voters = 2 }, []string{"[two_voters]…--voters 3"}},
		"two of three wanted": {2, func(v *View) { v.Voters = 3 }, []string{"[two_voters]…start another node"}},
		"two placed replicas": {2, func(v *View) { v.Groups[0].Replicas = 2 }, []string{"[two_voters]…--replicas 3"}},
		"an entry for groups": {2, func(v *View) { v.Groups = append(v.Groups, Group{"log", v.Groups[0].Members, 0}) },
			[]string{"[two_voters] n1, n2, groups kv, log: "}},

		"only a peer hears n3": {3, func(v *View) { v.miss("n3"); v.Peers[0].Hears = ids{"n1", "n3"} },
			[]string{"problem [partition] n3, n1: n3 can't reach n1…from n3 to n1:7412…transfer --to n2", margin}},
		"a peer misses this node": {3, func(v *View) { v.Peers[1].Misses = ids{"n1"} },
			[]string{"[partition] n1, n3: n1 can't reach n3…member address n3=HOST:PORT"}},
		"the peers miss each other": {3, func(v *View) { v.Peers[0].Misses, v.Peers[1].Misses = ids{"n3"}, ids{"n2"} },
			[]string{"n3 can't reach n2", "n2 can't reach n3…transfer --to n1"}},
		"all miss n3": {3, func(v *View) { v.miss("n3"); v.Peers[0].Misses = ids{"n3", "stranger"} },
			[]string{"[member_down] n3", margin}},

		"300 ms": {3, func(v *View) { v.Peers[1].RoundTrip = 305 * time.Millisecond }, nil},
		"700 ms": {3, func(v *View) { v.Peers[1].RoundTrip = 700 * time.Millisecond },
			[]string{"warning [round_trip] n1, n3…takes 700ms…of 500ms…--election 2s"}},
		"1.2 s to all": {3, func(v *View) {
			v.Peers[0].RoundTrip = 1200 * time.Millisecond
			v.Peers[1].RoundTrip = 1200 * time.Millisecond
		}, []string{"problem [round_trip] n1, n2…--election 3s", "problem [round_trip] n1, n3"}},
		"700 ms, as advised": {3, func(v *View) {
			v.Peers[1].RoundTrip = 700 * time.Millisecond
			v.ElectionTimeout = 2 * time.Second
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			v := healthy(x.nodes)
			x.change(v)
			requireProblems(t, x.want, v.Problems())
		})
	}
}

func TestNoTransferIsSuggestedWithoutAVoterThatReachesEveryone(t *testing.T) {
	v := healthy(3)
	v.Peers[0].Misses = ids{"n1", "n3"}
	problems := v.Problems()
	require.Len(t, problems, 2)
	require.NotContains(t, problems[0].Next, "transfer")
}

func TestNoQuorumNamesWhoIsNeeded(t *testing.T) {
	for want, change := range map[string]func(*View){
		"":                                  func(v *View) { v.miss("n4", "n5") },
		"back 1 of n3, n4, n5…recover on a": func(v *View) { v.miss("n3", "n4", "n5") },
		"group recover kv":                  func(v *View) { v.miss("n3", "n4", "n5"); v.Groups[0].Replicas = 5 },
		"by repairing the network":          func(v *View) { v.miss("n3", "n4", "n5"); v.Peers[0].Hears = ids{"n3"} },
		"scale it up to 5 replicas":         func(v *View) { v.miss("n3", "n4", "n5"); v.Voters = 5 },
		"n2 has no known address":           func(v *View) { v.Peers = nil },
		"of 2 voters…bring back n5;": func(v *View) { // The old set of a joint configuration.
			v.miss("n5")
			v.Groups[0].Members.Members[0].WasVoter = true
			v.Groups[0].Members.Members[4].WasVoter = true
		},
	} {
		v := healthy(5)
		change(v)
		p, found := v.NoQuorum(&v.Groups[0])
		require.Equal(t, want != "", found, want)
		if found {
			requireProblems(t, []string{"problem [no_quorum] n1, group kv…" + want}, []model.Problem{p})
		}
	}
}

func TestMerge(t *testing.T) {
	up := func(id string, problems ...model.Problem) Answer {
		members := []model.Member{{ID: "n3", Client: "n3:7411"}}
		return Answer{Status: model.NodeStatus{ID: id, UptimeSeconds: 60, Problems: problems,
			Cluster: &model.ClusterInfo{ID: "a", Nodes: []model.NodeInfo{{ID: "gone", Leaving: true}}},
			Groups:  []model.GroupStatus{{Name: "kv", Ready: id == "n1", Members: members}}}}
	}
	with := func(a Answer, change func(*model.NodeStatus)) Answer {
		change(&a.Status)
		return a
	}
	down := func(id string) model.Problem { return memberDown(id, "refused", false, 0) }
	full := func(id string) model.Problem { return Found(ReplicaFull, model.SeverityWarning, id, "kv", "is full") }
	far := func(s model.Severity) model.Problem { return Found(RoundTrip, s, "n1", "", "") }
	silent := Answer{Status: model.NodeStatus{Client: "n3:7411"}, Failure: "timeout"}
	for name, x := range map[string]struct {
		answers []Answer
		want    []string
	}{
		"healthy":              {[]Answer{up("n1"), up("n2")}, nil},
		"down, listed once":    {[]Answer{up("n1", down("n3")), up("n2", down("n3")), silent}, []string{"[member_down] n3"}},
		"only the client port": {[]Answer{up("n1"), silent}, []string{"[no_status] n3…timeout"}},
		"a spare has left":     {[]Answer{up("n1"), {Status: model.NodeStatus{ID: "gone"}, Failure: "refused"}}, nil},
		"the same on two":      {[]Answer{up("n1", full("n1")), up("n2", full("n2"))}, []string{"n1, n2, group kv: is full"}},
		"isolated, but answers": {
			[]Answer{up("n1", down("n3")), up("n3", down("n1"), Found(NoQuorum, model.SeverityProblem, "n3", "kv", ""))},
			[]string{"n3 can't reach n1", "n1 can't reach n3", "[no_quorum] n3…don't recover"}},
		"too far for one end": {[]Answer{up("n1", far(model.SeverityWarning)), up("n2", far(model.SeverityProblem))},
			[]string{"problem [round_trip]"}},
		"just restarted": {[]Answer{up("n1", down("n3")), with(up("n3"), func(s *model.NodeStatus) { s.UptimeSeconds = 1 })},
			[]string{"[member_down] n3"}},
		"two clusters": {[]Answer{up("n1"), with(up("n2"), func(s *model.NodeStatus) { s.Cluster.ID = "b" })},
			[]string{"[cluster_split] n2: is in cluster b, but n1 is in cluster a"}},
	} {
		t.Run(name, func(t *testing.T) { requireProblems(t, x.want, Merge(x.answers)) })
	}
}

func TestNamesAreInertInCommands(t *testing.T) {
	for _, name := range []string{"", "-x", "a b", "a;b", "$(a)", "`a`", "a'", "a\n", "a*", "%a%", "a=b"} {
		require.Equal(t, "NODE", Argument(name, "NODE"))
	}
	require.Equal(t, "zürich-1.a", Argument("zürich-1.a", "NODE"))
}

func TestEveryCodeIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/troubleshooting.md")
	require.NoError(t, err)
	codes := []string{MemberDown, NoMargin, TwoVoters, NoQuorum, Partition, RoundTrip, NoStatus}
	for code := range nextSteps {
		codes = append(codes, code)
	}
	for _, code := range codes {
		require.True(t, strings.Contains(string(page), "`"+code+"`"), code)
	}
}

func TestANodeThatHasRejoinedIsNamedAndCountedOnce(t *testing.T) {
	v := healthy(3)
	v.Voters = 3
	v.Peers = append(v.Peers, Peer{ID: "n3~0123abcd"})
	v.miss("n3", "n3~0123abcd")
	require.Contains(t, v.MovedVotes(), "bring back n3; if the service was scaled down, scale it up to 3 replicas")
}
