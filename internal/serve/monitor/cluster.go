package monitor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// The checks of the whole cluster are warnings, so that one stray node can't take the members out of service.

const (
	// catalogGrace is how long the catalog may be unavailable without a warning. It covers an election.
	catalogGrace = 5 * time.Second
	// maxListed is how many nodes or groups one warning names.
	maxListed = 5
)

// cluster returns what the node knows about its cluster, and notes since when the catalog is unavailable.
func (m *Monitor) cluster() *node.Cluster {
	n := m.node.Load()
	if n == nil {
		return &node.Cluster{}
	}
	changed := n.ClusterChanged()
	c := n.Cluster()
	if c.ID == "" && c.Waiting != nil { // An empty node that a cluster calls is about to rejoin it.
		c.Conflicts = nil
	}
	if c.ID == "" || c.Unavailable == nil { // A cluster without an ID has no catalog to lose.
		m.catalogLost.Store(nil)
	} else {
		m.catalogLost.CompareAndSwap(nil, new(time.Now()))
	}
	m.lastCluster.Store(&clusterLook{&c, changed, time.Now()})
	return &c
}

// clusterLook is a result of Monitor.cluster.
type clusterLook struct {
	*node.Cluster
	changed <-chan struct{}
	at      time.Time
}

// recentCluster is like cluster, whose cost grows with the groups. It reuses the last result for a while, unless
// the nodes or groups have changed.
func (m *Monitor) recentCluster() *node.Cluster {
	last := m.lastCluster.Load()
	if last == nil || time.Since(last.at) >= time.Duration(len(m.replicas.all()))*clusterPollPerGroup {
		return m.cluster()
	}
	select {
	case <-last.changed:
		return m.cluster()
	default:
		return last.Cluster
	}
}

func (m *Monitor) clusterFindings(cluster *node.Cluster) (found []Finding) {
	for i := range checks {
		if c := &checks[i]; c.cluster != nil {
			if problem := c.cluster(m, cluster); problem != "" {
				found = append(found, Finding{Check: c, Text: problem})
			}
		}
	}
	return found
}

// catalogStopped is no mere warning: until the node restarts, the catalog tolerates one failure less. The groups
// report a cause that has stopped them too.
func catalogStopped(m *Monitor, c *node.Cluster) string {
	stopped := func(g *replica.Group) bool { return errors.Is(g.Role().Err, errors.Unwrap(c.Failed)) }
	if c.Failed == nil || slices.ContainsFunc(m.node.Load().Groups(), stopped) {
		return ""
	}
	return nodeProblem(c.Failed) + "; restart the node once the cause is fixed"
}

func isFenced(m *Monitor) string {
	if n := m.node.Load(); n != nil {
		if reason := n.Fenced(); reason != nil {
			return "the node refuses writes: " + text.OnLine([]byte(nodeProblem(reason)))
		}
	}
	return ""
}

func isSplit(m *Monitor, c *node.Cluster) string {
	if isFenced(m) != "" { // That check says more.
		return ""
	}
	return listed("nodes disagree about their cluster: ", c.Conflicts)
}

func membershipWarning(_ *Monitor, c *node.Cluster) string { return c.Warning }

func lacksVoters(_ *Monitor, c *node.Cluster) string {
	var short []string
	for _, g := range c.Groups {
		if voters := len(g.Members.Voters()); voters < g.IntendedVoters && !g.Starting {
			short = append(short, fmt.Sprintf("%s has %d of %d", g.Name, voters, g.IntendedVoters))
		}
	}
	return listed("groups have fewer voters than intended: ", short)
}

// placedLeader replaces the leader check of a group that is on only some nodes. Otherwise the loss of a minority
// could take all other nodes out of service.
var placedLeader = Check{Name: "leader", code: diagnosis.NoLeader, Level: Warning}

// createdAtRunTime reports whether a group is from CreateGroup, be it placed or on all nodes.
func createdAtRunTime(c *node.Cluster, id node.GroupID) bool {
	return slices.ContainsFunc(c.Groups, func(x node.ClusterGroup) bool { return x.ID == id && x.Placement != nil })
}

// isPlaced reports whether a group is on only some nodes.
func isPlaced(c *node.Cluster, id node.GroupID) bool {
	return slices.ContainsFunc(c.Groups, func(x node.ClusterGroup) bool {
		return x.ID == id && x.Placement != nil && x.Placement.Replicas > 0
	})
}

// lacksPartners reports whether a leaderless group is on only some nodes, and is not merely waiting for this
// node to finish its restart.
func (m *Monitor) lacksPartners(r *observed, g *Group, c *node.Cluster) bool {
	if g.Group == nil || g.Group.Role().Leader != "" || !isPlaced(c, g.ID) {
		return false
	}
	voters := g.Group.Members().Configuration.Voters()
	reachable := 1
	for _, p := range m.node.Load().Peers() {
		if p.Connected && p.Heard && slices.Contains(voters, p.ID) {
			reachable++
		}
	}
	return r.caughtUp.Load() || reachable <= len(voters)/2
}

func lacksCatalog(m *Monitor, c *node.Cluster) string {
	if since := m.catalogLost.Load(); since == nil || c.Unavailable == nil || time.Since(*since) < catalogGrace {
		return ""
	}
	return "nodes can't join, and groups can't be created or dropped: " + nodeProblem(c.Unavailable)
}

// listed returns one line with a heading and the first items, or "" if there are none.
func listed(heading string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	var shown []string
	for _, item := range items[:min(len(items), maxListed)] {
		shown = append(shown, text.OnLine([]byte(item)))
	}
	if more := len(items) - len(shown); more > 0 {
		shown = append(shown, fmt.Sprintf("and %d more", more))
	}
	return heading + strings.Join(shown, "; ")
}

func clusterInfo(at *scrape) {
	if at.cluster.ID != "" {
		at.add(1, at.opts.Cluster, at.cluster.ID)
	}
}

func catalogAvailable(at *scrape) {
	if at.cluster.ID != "" {
		at.add(float64(oneIf(at.cluster.Unavailable == nil)))
	}
}

// ofClusterGroups returns a family with a series for each group that has started, on this node or not.
func ofClusterGroups(name, help string, value func(*node.ClusterGroup) int) family {
	return metric(name, "group", help, func(at *scrape) {
		seen := map[string]bool{} // Nodes with different settings may have given two groups one name.
		for _, g := range at.cluster.Groups {
			if !g.Starting && !seen[g.Name] {
				seen[g.Name] = true
				at.add(float64(value(&g)), g.Name)
			}
		}
	})
}
