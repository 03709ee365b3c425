package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// lowSpace is the fraction of free disk space below which the page warns.
const lowSpace = 0.1

// reasonOf returns why a replica is not ready, or "". Older nodes report less detail.
func reasonOf(g *model.GroupStatus) string {
	reason := cmp.Or(g.Unready, g.Problem)
	if reason == "" && g.Leader == "" && g.Warning == "" { // A replica that is starting only warns.
		reason = "knows no leader: there is no majority, or an election is under way"
	}
	return reason
}

func isReady(s *model.NodeStatus) bool {
	return s.Unready == "" &&
		!slices.ContainsFunc(s.Groups, func(g model.GroupStatus) bool { return reasonOf(&g) != "" })
}

func lowOnSpace(s *model.NodeStatus) bool {
	return s.DiskTotal > 0 && float64(s.DiskFree) < lowSpace*float64(s.DiskTotal)
}

// addProblems lists the problems that need an operator's attention, the most severe first.
func (c *Cluster) addProblems() {
	c.Problems, c.merged = []Problem{}, map[[2]string]int{}
	c.addSplit()
	for i := range c.Nodes {
		c.addUnresponsive(&c.Nodes[i])
	}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.up() {
			c.addReasons(n)
		}
	}
	for i := range c.Groups {
		if g := &c.Groups[i]; g.votersUp < g.voters && g.votersUp == g.voters/2+1 {
			c.add(SeverityWarning, "", g.Name,
				fmt.Sprintf("%d of %d voters are reachable: writes stop if one more fails", g.votersUp, g.voters))
		}
	}
	slices.SortStableFunc(c.Problems, func(a, b Problem) int { return strings.Compare(a.Severity, b.Severity) })
}

// addSplit sets the cluster's ID, and adds a problem for the nodes that respond with another one.
func (c *Cluster) addSplit() {
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.ID == c.Node && n.Status.Cluster != nil {
			c.ID = n.Status.Cluster.ID
		}
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if theirs := n.Status.Cluster; n.up() && theirs != nil && theirs.ID != "" && c.ID != "" && theirs.ID != c.ID {
			c.add(SeverityProblem, n.ID, "", fmt.Sprintf(
				"is in cluster %s, but %s is in cluster %s: the two share no data", theirs.ID, c.Node, c.ID))
		}
	}
}

// addUnresponsive adds the problem of a node that does not respond: why, and what to do.
func (c *Cluster) addUnresponsive(n *Node) {
	switch {
	case n.State == StateAway:
		start := "start it again"
		if n.Status.Dir != "" {
			start += ", with its directory " + n.Status.Dir
		}
		c.add(SeverityProblem, n.ID, "", fmt.Sprintf("is unreachable: %s; %s; if its disk was lost or wiped, start it "+
			"with --rejoin, or replace it: ledgerkv member replace %s NEW=HOST:PORT", n.Error, start, n.ID))
	case n.State == StateUnknown && n.Error == errNoAddress.Error():
		c.add(SeverityWarning, n.ID, "", "is connected to its peers, but its status is unavailable: "+
			"it has no client port, or has not announced its address")
	case n.State == StateUnknown && n.Error != "":
		c.add(SeverityProblem, n.ID, "", fmt.Sprintf(
			"is connected to its peers, but %s cannot reach its client port (%s): "+
				"clients may be affected too; check its log and the network", c.Node, n.Error))
	}
}

// addReasons adds the problems that a responding node reports itself.
func (c *Cluster) addReasons(n *Node) {
	for reason := range strings.Lines(n.Status.Unready) {
		c.add(SeverityProblem, n.ID, "", strings.TrimSpace(reason))
	}
	for warning := range strings.Lines(n.Status.Warning) {
		c.add(SeverityWarning, n.ID, "", strings.TrimSpace(warning))
	}
	for i := range n.Status.Groups {
		g := &n.Status.Groups[i]
		if reason := reasonOf(g); reason != "" {
			c.add(SeverityProblem, n.ID, g.Name, reason)
		} else if g.Warning != "" || g.DiskFull {
			c.add(SeverityWarning, n.ID, g.Name,
				cmp.Or(g.Warning, "takes no writes for now: the disk is full; free some space"))
		}
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Node == n.ID && r.late }) {
			c.add(SeverityWarning, n.ID, g.Name,
				"is behind the leader: it is catching up; if that lasts, its disk or the network is too slow")
		}
	}
	if lowOnSpace(&n.Status) {
		c.add(SeverityWarning, n.ID, "", "is low on disk space: free some space, or lower keep_bytes or keep_for")
	}
}

// add adds a problem, or adds the node and the group to one with the same text.
func (c *Cluster) add(severity, node, group, text string) {
	key := [2]string{severity, text}
	i, known := c.merged[key]
	if !known {
		i = len(c.Problems)
		c.merged[key] = i
		c.Problems = append(c.Problems, Problem{Severity: severity, Nodes: []string{}, Groups: []string{}, Text: text})
	}
	p := &c.Problems[i]
	if node != "" && !slices.Contains(p.Nodes, node) {
		p.Nodes = append(p.Nodes, node)
	}
	if group != "" && !slices.Contains(p.Groups, group) {
		p.Groups = append(p.Groups, group)
	}
}
