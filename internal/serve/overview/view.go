package overview

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/serve/web"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The most groups, problems and table rows that the page shows, unless the query has "all".
const (
	maxGroups   = 150
	maxProblems = 15
	maxRows     = 100
)

// view is the data of the page's template: the cluster, and fields that are only for display.
type view struct {
	*Cluster
	web.Frame
	// State is SeverityProblem, SeverityWarning or StateReady. Headline summarizes the cluster.
	State, Headline string
	// Asked is when the nodes were polled. Stale is the time since then, and is set only if that
	// time exceeds maxGap.
	Asked, Stale string
	// All is set if the request has the query parameter "all". Otherwise MoreProblems and
	// MoreGroups count the problems and groups that the page omits.
	All                      bool
	MoreProblems, MoreGroups int
	Nodes                    []nodeView
	Groups                   []groupView
	Tables                   []tableView
	Totals                   []total
	// Replicas lists every replica, ordered by group. It is empty unless All is set.
	Replicas []replicaRow
}

type nodeView struct {
	Node
	Self, Up, Late bool
	// Since is when an unreachable node was last heard from, and For is how long ago that was.
	// Uptime is how long the node has run.
	Since, For, Uptime string
	// Page is the URL of the node's cluster page, or empty if it is unknown.
	Page string
	// Used is the part of the disk that is used, in percent.
	Used    int
	Low     bool
	Groups  int
	Request plot
}

type groupView struct {
	Group
	// Known is set if a node with a replica responds.
	Known    bool
	Entries  plot
	Replicas []replicaView
}

type replicaView struct {
	Replica
	Leads, Late bool
	// State is the state of the replica's node.
	State string
}

// replicaRow is a replica with the full status that its node reports.
type replicaRow struct {
	*model.GroupStatus
	Node string
	Up   bool
}

type tableView struct {
	Table
	More int
}

// total is a rate of the whole cluster.
type total struct {
	Name, Now, Peak string
	Plot            plot
}

func newView(c *Cluster, all bool) *view {
	now := time.Now()
	v := &view{Cluster: c, All: all, Asked: c.Time.UTC().Format("15:04:05")}
	v.State, v.Headline = c.headline()
	if old := now.Sub(c.Time); old > maxGap {
		v.Stale = web.Duration(old)
		v.State, v.Headline = SeverityWarning, "the cluster's state is unknown"
	}
	entries, size, requests := plotOf(c.entries, now, 2*time.Second),
		plotOf(c.bytes, now, 2*time.Second),
		plotOf(c.requests, now, 2*time.Second)
	v.Totals = []total{
		{"Entries written", rateText(c.EntriesPerSecond) + "/s", rateText(entries.Peak) + "/s", entries},
		{"Log written", web.Size(c.BytesPerSecond) + "/s", web.Size(size.Peak) + "/s", size},
		{"Client requests", rateText(c.RequestsPerSecond) + "/s", rateText(requests.Peak) + "/s", requests},
	}
	states := map[string]string{}
	for i := range c.Nodes {
		states[c.Nodes[i].ID] = c.Nodes[i].State
		v.Nodes = append(v.Nodes, c.Nodes[i].view(c.Node, now))
	}
	groups := c.Groups
	if !all {
		v.MoreProblems = max(0, len(c.Problems)-maxProblems)
		c.Problems = c.Problems[:len(c.Problems)-v.MoreProblems]
		if v.MoreGroups = max(0, len(groups)-maxGroups); v.MoreGroups > 0 { // those that need attention stay
			slices.SortStableFunc(groups, func(a, b Group) int { return cmp.Compare(a.rank(), b.rank()) })
			groups = groups[:maxGroups]
		}
	}
	for _, g := range groups {
		for i := range c.Nodes {
			if n := &c.Nodes[i]; all && n.groups[g.ID] != nil {
				v.Replicas = append(v.Replicas, replicaRow{n.groups[g.ID], n.ID, n.up()})
			}
		}
		x := groupView{Group: g, Entries: plotOf(g.entries, now, 4*time.Second)}
		for _, r := range g.Replicas {
			x.Known = x.Known || r.Up
			x.Replicas = append(x.Replicas, replicaView{r, r.Node == g.Leader, r.late, states[r.Node]})
		}
		v.Groups = append(v.Groups, x)
	}
	for _, t := range c.Tables {
		x := tableView{Table: t}
		if !all {
			x.More = max(0, len(t.Rows)-maxRows)
			x.Rows = t.Rows[:len(t.Rows)-x.More]
		}
		v.Tables = append(v.Tables, x)
	}
	return v
}

func (n *Node) view(self string, now time.Time) nodeView {
	s := &n.Status
	v := nodeView{
		Node: *n, Self: n.ID == self, Up: n.up(), Late: n.late, Groups: len(s.Groups),
		Request: plotOf(n.requests, now, 4*time.Second),
	}
	if !n.AwaySince.IsZero() {
		v.Since, v.For = n.AwaySince.UTC().Format("15:04:05"), web.Duration(now.Sub(n.AwaySince))
		if now.Sub(n.AwaySince) > 12*time.Hour {
			v.Since = n.AwaySince.UTC().Format("2 Jan 15:04")
		}
	}
	if s.UptimeSeconds > 0 {
		v.Uptime = web.Duration(time.Duration(s.UptimeSeconds) * time.Second)
	}
	if host, _, err := net.SplitHostPort(s.Admin); err == nil && host != "" && !net.ParseIP(host).IsUnspecified() {
		v.Page = "//" + s.Admin + "/" // the same scheme as this page
	}
	if v.Up && s.DiskTotal > 0 {
		v.Used, v.Low = int(100*(s.DiskTotal-min(s.DiskFree, s.DiskTotal))/s.DiskTotal), lowOnSpace(s)
	}
	return v
}

// DiskUsed is how many bytes of the disk are used.
func (v nodeView) DiskUsed() uint64 {
	return v.Status.DiskTotal - min(v.Status.DiskFree, v.Status.DiskTotal)
}

// rank is 0 for a group that needs attention.
func (g *Group) rank() int {
	if g.Leader == "" || slices.ContainsFunc(g.Replicas, func(r Replica) bool { return !r.Up || r.late }) {
		return 0
	}
	return 1
}

// headline summarizes the cluster's state.
func (c *Cluster) headline() (state, text string) {
	var down []string
	for _, n := range c.Nodes {
		if n.State == StateAway {
			down = append(down, n.ID)
		}
	}
	problems := 0
	for _, p := range c.Problems {
		if p.Severity == SeverityProblem {
			problems++
		}
	}
	switch {
	case len(down) == 1:
		return SeverityProblem, down[0] + " is unreachable"
	case len(down) > 1:
		return SeverityProblem, namesText(down) + " are unreachable"
	case problems > 0:
		return SeverityProblem, plural(problems, "problem")
	case len(c.Problems) > 0:
		return SeverityWarning, plural(len(c.Problems), "warning")
	case slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.State == StateUnknown }):
		return SeverityWarning, "polling the nodes"
	case len(c.Nodes) == 1:
		return StateReady, "the node is ready"
	}
	return StateReady, fmt.Sprintf("all %d nodes are ready", len(c.Nodes))
}
