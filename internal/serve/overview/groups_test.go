package overview

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// polled returns n2's history, in which n1 has just answered as the leader.
func polled(now time.Time) *history {
	h := newHistory()
	h.setMembers([]Member{{ID: "n1", Linked: true, Connected: true}, {ID: "n2"}}, now)
	n1 := replicaOf("n1", "leader", "n1", 3, 5000)
	n1.PID = 4711
	n1.DiskFree, n1.DiskTotal = 77<<30, 100<<30
	h.noteAnswer("n1", n1, nil, now)
	h.noteAnswer("n2", replicaOf("n2", "follower", "n1", 3, 5000), nil, now)
	h.noteRates(now)
	return &h
}

func pageOf(t *testing.T, c *Cluster) string {
	var b strings.Builder
	require.NoError(t, page.ExecuteTemplate(&b, "main", newView(c, true)))
	return b.String()
}

func TestALeaderWithoutStatusStillLeads(t *testing.T) {
	for _, err := range []error{errNoAddress, &rpc.Error{Code: rpc.CodeDenied}} {
		now := time.Now()
		h := polled(now)
		h.noteAnswer("n1", model.NodeStatus{}, err, now)
		h.noteAnswer("n2", replicaOf("n2", "follower", "n1", 3, 9000), nil, now)
		c := h.cluster(&Options{Node: "n2"}, now)
		require.Equal(t, "n1", c.Groups[0].Leader)
		require.Equal(t, 1, c.Nodes[0].Leads)
		require.Zero(t, c.Nodes[0].Behind)
		require.Len(t, c.Problems, 1)
		require.Equal(t, SeverityWarning, c.Problems[0].Severity)
		require.NotRegexp(t, `no leader|\d entries|4711|77 GiB|5000`, pageOf(t, c))
	}
}

func TestAGroupThatWasDroppedWhileANodeIsAway(t *testing.T) {
	h := polled(noon)
	h.setMembers([]Member{{ID: "n1", Linked: true}, {ID: "n2"}}, noon)
	h.noteAnswer("n1", model.NodeStatus{}, errRefused, noon)
	own := model.NodeStatus{ID: "n2", Cluster: &model.ClusterInfo{Groups: []model.GroupInfo{{ID: 1}, {ID: 2}}}}
	h.noteAnswer("n2", own, nil, noon)
	c := h.cluster(&Options{Node: "n2"}, noon)
	require.Zero(t, c.Groups[0].Commit, "only n1 has it")
	require.Contains(t, pageOf(t, c), "state unknown")

	own.Cluster.Groups = own.Cluster.Groups[1:]
	require.Empty(t, h.cluster(&Options{Node: "n2"}, noon).Groups)
}

func TestANodeThatStoppedWhileNobodyLookedHasNoLag(t *testing.T) {
	h := polled(noon)
	h.expire()
	h.setMembers([]Member{{ID: "n1", Linked: true}, {ID: "n2"}}, noon)
	h.noteAnswer("n1", model.NodeStatus{}, errRefused, noon)
	own := replicaOf("n2", "leader", "n2", 4, 9000)
	own.Groups[0].Members[0].Known = true
	h.noteAnswer("n2", own, nil, noon)
	require.Zero(t, h.cluster(&Options{Node: "n2"}, noon).Nodes[0].Behind)
}

func TestANodeThatHangsIsNotTakenForAPartition(t *testing.T) {
	h := polled(noon)
	now := noon.Add(2 * time.Second)
	h.setMembers([]Member{{ID: "n1", Linked: true, Connected: true, Silent: 2 * time.Second}, {ID: "n2"}}, now)
	h.noteAnswer("n1", model.NodeStatus{}, errNoResponse, now)
	require.Equal(t, StateUnknown, h.cluster(&Options{Node: "n2"}, now).Nodes[0].State)

	h.noteAnswer("n1", replicaOf("n1", "leader", "n1", 3, 5000), nil, now)
	require.Equal(t, StateReady, h.cluster(&Options{Node: "n2"}, now.Add(2*time.Second)).Nodes[0].State)
}

func TestANodeThatHasStoppedPollingShowsNoState(t *testing.T) {
	c := polled(time.Now().Add(-time.Minute)).cluster(&Options{Node: "n2"}, time.Now())
	require.Empty(t, c.Groups[0].Leader)
	require.NotRegexp(t, `are ready|up to date|no leader|4711|77 GiB|5000`, pageOf(t, c))
}
