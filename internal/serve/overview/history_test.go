package overview

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/serve/web"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var (
	noon       = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	errRefused = errors.New("connection refused")
)

// replicaOf is the status of a node with one group.
func replicaOf(id, role, leader string, term, last uint64) model.NodeStatus {
	members := []model.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}, {ID: "n3", Voter: true}}
	return model.NodeStatus{ID: id, Groups: []model.GroupStatus{{ID: 1, Name: "kv", Role: role, Leader: leader,
		Term: term, Commit: last, Synced: last, Last: last, Members: members}}}
}

// TestALeaderThatGoesAway: its last values stay, with when it was last heard, and another one
// leads.
func TestALeaderThatGoesAway(t *testing.T) {
	h := newHistory()
	there := Member{ID: "n1", Client: "a:1", Linked: true, Connected: true}
	others := []Member{{ID: "n2"}, {ID: "n3", Client: "c:1", Linked: true, Connected: true}}
	h.setMembers(append(others, there), noon)
	h.noteAnswer("n1", replicaOf("n1", "leader", "n1", 3, 5000), nil, noon)
	h.noteAnswer("n2", replicaOf("n2", "follower", "n1", 3, 5000), nil, noon)
	n3 := replicaOf("n3", "follower", "n1", 3, 2000)
	n3.Problems = []model.Problem{{Code: "certificate", Severity: model.SeverityWarning, Nodes: []string{"n3"},
		Cause: "its certificate ends", Next: "renew it"}}
	h.noteAnswer("n3", n3, nil, noon)
	c := h.cluster(&Options{Node: "n2"}, noon)
	require.Equal(t, "n1", c.Groups[0].Leader)
	require.Equal(t, []Problem{{SeverityWarning, []string{"n3"}, []string{}, "its certificate ends", "certificate",
		"renew it"}}, c.Problems)
	require.EqualValues(t, 3000, c.Nodes[2].Behind)

	later := noon.Add(time.Minute)
	away := Member{ID: "n1", Client: "a:1", Linked: true, Silent: 20 * time.Second}
	h.setMembers(append(others, away), later)
	h.noteAnswer("n1", model.NodeStatus{}, errRefused, later)
	h.noteAnswer("n2", replicaOf("n2", "leader", "n2", 4, 6000), nil, later)
	h.noteAnswer("n3", replicaOf("n3", "follower", "n2", 4, 6000), nil, later)
	c = h.cluster(&Options{Node: "n2"}, later)
	n1 := c.Nodes[0]
	require.Equal(t, []any{StateAway, noon.Add(40 * time.Second), "connection refused", noon, 0},
		[]any{n1.State, n1.AwaySince, n1.Error, n1.Answered, n1.Leads})
	require.EqualValues(t, 1000, n1.Behind)
	require.Equal(t, "leader", n1.Status.Groups[0].Role, "its last word")
	require.Equal(t, "n2", c.Groups[0].Leader)
	require.Equal(t, "member_down", c.Problems[0].Code)
	require.Contains(t, c.Problems[0].Next, "start it again")

	h.setMembers(append(others, there), later.Add(time.Minute))
	h.noteAnswer("n1", replicaOf("n1", "follower", "n2", 4, 6000), nil, later.Add(time.Minute))
	c = h.cluster(&Options{Node: "n2"}, later.Add(time.Minute))
	require.Equal(t, StateReady, c.Nodes[0].State)
	require.Zero(t, c.Nodes[0].AwaySince)
	require.Empty(t, c.Problems)
}

// TestTwoLeaders: one that is cut off from the others has not noticed that they have a new one.
func TestTwoLeaders(t *testing.T) {
	for _, order := range [][]string{{"n1", "n2"}, {"n2", "n1"}} {
		h := newHistory()
		h.setMembers([]Member{{ID: "n1"}, {ID: "n2"}}, noon)
		h.noteAnswer(order[0], replicaOf(order[0], "leader", order[0], 3, 10), nil, noon)
		h.noteAnswer(order[1], replicaOf(order[1], "leader", order[1], 4, 10), nil, noon)
		c := h.cluster(&Options{Node: "n1"}, noon)
		require.Equal(t, order[1], c.Groups[0].Leader)
		require.Equal(t, []Replica{{Node: "n1", Role: "leader", Up: true}, {Node: "n2", Role: "leader", Up: true}},
			c.Groups[0].Replicas)
	}
}

// TestANodeThatWasNeverSeen: the leader knows its progress, and this node knows since when it is
// unreachable.
func TestANodeThatWasNeverSeen(t *testing.T) {
	h := newHistory()
	h.setMembers([]Member{{ID: "n1"}, {ID: "n2", Client: "b:1", Linked: true, Silent: time.Hour},
		{ID: "n3", Linked: true, Connected: true}}, noon)
	s := replicaOf("n1", "leader", "n1", 3, 5000)
	s.Groups[0].Members[1].Known, s.Groups[0].Members[1].Match = true, 4000
	h.noteAnswer("n1", s, nil, noon)
	h.noteAnswer("n2", model.NodeStatus{}, errNoResponse, noon)
	h.noteAnswer("n3", model.NodeStatus{}, errNoAddress, noon)
	c := h.cluster(&Options{Node: "n1"}, noon)
	require.Equal(t, []any{StateAway, noon.Add(-time.Hour), uint64(1000)},
		[]any{c.Nodes[1].State, c.Nodes[1].AwaySince, c.Nodes[1].Behind})
	require.Equal(t, StateUnknown, c.Nodes[2].State)
	require.Len(t, c.Problems, 2)
	require.Contains(t, c.Problems[1].Text, "its status is unavailable")
}

func TestRates(t *testing.T) {
	var c counter
	for i := range 300 {
		c.note(noon.Add(time.Duration(i)*time.Second), uint64(i*10))
	}
	end := noon.Add(299 * time.Second)
	require.InDelta(t, 10, c.now(end), 0.01)
	require.Len(t, c.series, 121)
	c.note(end.Add(time.Minute), 1<<40)
	require.Zero(t, c.now(end.Add(time.Minute)), "nobody knows what was between")
	c.note(end.Add(61*time.Second), 5)
	c.note(end.Add(62*time.Second), 6)
	require.InDelta(t, 1, c.now(end.Add(62*time.Second)), 0.01, "it has begun anew")
	p := plotOf(c.series, end.Add(62*time.Second), 2*time.Second)
	require.Equal(t, 10.0, p.Peak)
	require.Regexp(t, `^M[\d.]+ 1L.*M120 `, p.Line, "with a gap")
}

// TestALinkToANode leads to its page by HTTP or HTTPS, whichever this page came by.
func TestALinkToANode(t *testing.T) {
	n := Node{Status: model.NodeStatus{Admin: "10.0.0.1:7413"}}
	require.Equal(t, "//10.0.0.1:7413/", n.view("n2", noon).Page)
	n.Status.Admin = "0.0.0.0:7413"
	require.Empty(t, n.view("n2", noon).Page, "that is no address")
}

func TestTexts(t *testing.T) {
	require.Equal(t, []string{"0", "999", "1,000", "18,446,744,073,709,551,615"},
		[]string{web.Count(0), web.Count(999), web.Count(1000), web.Count(1<<64 - 1)})
	require.Equal(t, []string{"0 B", "999 B", "1.0 KiB", "9.9 MiB", "100 GiB"},
		[]string{web.Size(0.0), web.Size(999.0), web.Size(1000.0), web.Size(9.9 * (1 << 20)), web.Size(uint64(100 << 30))})
	require.Equal(t, []string{"5 s", "2 min 5 s", "3 h 0 min", "2 d 1 h"}, []string{web.Duration(5 * time.Second),
		web.Duration(125 * time.Second), web.Duration(3 * time.Hour), web.Duration(49 * time.Hour)})
	require.Equal(t, []string{"0", "0.3", "12"}, []string{rateText(0), rateText(0.26), rateText(12.4)})
}

func TestAStartingNodeDoesNotAdviseToReplaceAPeer(t *testing.T) {
	adviceAfter := func(seconds uint64) string {
		h := newHistory()
		h.setMembers([]Member{{ID: "n1"}, {ID: "n2", Client: "b:1", Linked: true}}, noon)
		own := replicaOf("n1", "follower", "", 0, 0)
		own.UptimeSeconds = seconds
		h.noteAnswer("n1", own, nil, noon)
		h.noteAnswer("n2", model.NodeStatus{}, errRefused, noon)
		for _, p := range h.cluster(&Options{Node: "n1"}, noon).Problems {
			if p.Code == "member_down" {
				return p.Next
			}
		}
		return ""
	}
	require.Equal(t, "start it again, or repair its network", adviceAfter(5))
	require.Contains(t, adviceAfter(60), "ledgerkv member replace n2")
}
