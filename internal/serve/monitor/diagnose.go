package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file gathers what package diagnosis needs.

// Diagnose runs all checks, and returns their findings with the node's list of problems. It does not block.
func (m *Monitor) Diagnose() ([]Finding, []model.Problem) {
	cluster := m.cluster()
	found := append(m.ownFindings(), m.clusterFindings(cluster)...)
	return found, m.diagnose(found, cluster)
}

func (m *Monitor) diagnose(found []Finding, cluster *node.Cluster) []model.Problem {
	v := m.network()
	m.addMembers(v, cluster)
	for i := range found {
		v.Local = append(v.Local, m.problemsOf(&found[i])...)
	}
	if s := m.lastSpace.Load(); s != nil && float64(s.free) < diagnosis.LowSpace*float64(s.total) {
		v.Local = append(v.Local, diagnosis.Found(diagnosis.DiskLow, model.SeverityWarning, string(m.opts.ID), "",
			fmt.Sprintf("is low on disk space: less than %.0f %% is free", 100*diagnosis.LowSpace)))
	}
	if n := m.node.Load(); n != nil && n.DiskSlow() {
		// The cause has no measured time, so that the nodes' problems merge into one.
		v.Local = append(v.Local, diagnosis.Found(diagnosis.DiskSlow, model.SeverityWarning, string(m.opts.ID), "",
			"has a slow disk: most flushes take half a second or more"))
	}
	v.Local = append(v.Local, m.clockProblems()...)
	problems := v.Problems()
	for i := range problems {
		m.startup.withholdLastResort(&problems[i].Next)
	}
	return problems
}

// problemsOf returns a problem for each line of a finding.
func (m *Monitor) problemsOf(f *Finding) (found []model.Problem) {
	severity := model.SeverityProblem
	if f.Level == Warning && !f.failsHealth {
		severity = model.SeverityWarning
	}
	for line := range strings.Lines(cmp.Or(f.detail.Cause, f.Text)) {
		p := diagnosis.Found(cmp.Or(f.detail.Code, f.code), severity, string(m.opts.ID), f.Group, strings.TrimSpace(line))
		p.Next = cmp.Or(f.detail.Next, p.Next)
		found = append(found, p)
	}
	return found
}

// network returns a view with only the node's connections.
func (m *Monitor) network() *diagnosis.View {
	n := m.node.Load()
	if n == nil {
		return &diagnosis.View{Self: m.opts.ID}
	}
	v := &diagnosis.View{Self: n.ID(), Address: listen.Dialable(m.opts.Peer), ElectionTimeout: n.ElectionTimeout()}
	for _, p := range n.Peers() {
		x := diagnosis.Peer{ID: p.ID, Reached: p.Connected && p.Heard, Hears: p.Hears, Misses: p.Misses,
			RoundTrip: p.RoundTrip}
		if known := slices.DeleteFunc(slices.Clone(p.Addresses), listen.IsWildcard); len(known) > 0 {
			x.Address = known[0]
		}
		if !x.Reached {
			x.Why = m.peerProblem(&p)
			// A node that is not admitted ignores all messages.
			x.Missed = p.Silent > 2*v.ElectionTimeout && n.Admitted()
		}
		v.Peers = append(v.Peers, x)
	}
	return v
}

// addMembers adds the node's groups to a view, and removes the missed peers that nobody needs to bring back.
func (m *Monitor) addMembers(v *diagnosis.View, cluster *node.Cluster) {
	v.Voters = cluster.Voters
	replicas := map[node.GroupID]int{}
	for _, g := range cluster.Groups {
		if g.Placement != nil {
			replicas[g.ID] = g.Placement.Replicas
		}
	}
	votes := map[node.NodeID]bool{} // It has an entry for each member.
	for _, x := range cluster.Nodes {
		if x.Voter || !x.Leaving {
			votes[x.ID] = x.Voter
		}
	}
	for _, r := range m.replicas.all() {
		g := r.group.Load()
		if g.Group == nil || g.Group.Removed() || g.dropped() {
			continue
		}
		members := g.Group.Members().Configuration
		v.Groups = append(v.Groups, diagnosis.Group{Name: g.Name, Members: members, Replicas: replicas[g.ID]})
		for _, x := range members.Members {
			if x.Voter || cluster.Voters == 0 { // With Voters, the catalog knows which spares have left.
				votes[x.ID] = votes[x.ID] || x.Voter
			}
		}
	}
	v.Peers = slices.DeleteFunc(v.Peers, func(p diagnosis.Peer) bool {
		_, member := votes[p.ID]
		return !member && !p.Reached
	})
	for i := range v.Peers {
		v.Peers[i].Spare = !votes[v.Peers[i].ID]
	}
}

// nodeFinding returns the finding of a check of the node. A node that can't join may be too far away.
func (m *Monitor) nodeFinding(c *Check, text string) Finding {
	f := Finding{Check: c, Text: text, failsHealth: c.unhealthy != nil && c.unhealthy(m)}
	starts := c.code == diagnosis.Starting || c.code == diagnosis.Joining
	if progress := m.Archive.Restoring.Load(); progress != nil && starts {
		f.Text = "the node is restoring its cluster from the archive: " + progress.Error()
		f.copied = progress.Done
	} else if c.code == diagnosis.Joining {
		f.addObstacle(m.network())
	}
	return f
}

// addObstacle adds the network's problems to the text. In the list of problems they have their own entries.
func (f *Finding) addObstacle(v *diagnosis.View) {
	f.detail.Cause = cmp.Or(f.detail.Cause, f.Text)
	if obstacle := v.Obstacle(); obstacle != "" {
		f.Text += "; " + obstacle
	}
}

// explain adds what the diagnosis knows to the finding of a group.
func (m *Monitor) explain(f *Finding, g *Group) {
	if f.code == diagnosis.StorePaused {
		f.detail.Next = resumeAdvice(g.Name)
	}
	if f.code != diagnosis.NoLeader && f.code != diagnosis.ReplicaLagging {
		return
	}
	if errors.Is(g.Group.KeepingUp(), fault.ErrNotApplying) && f.code == diagnosis.ReplicaLagging {
		f.detail.Code = diagnosis.ReplicaStalled
		return
	}
	if progress := copying(g.Group); progress != nil {
		f.copied = progress.Done
	}
	v := m.network()
	if f.Text == noLeader+noElection {
		m.explainElection(f, g.Group, v)
	}
	f.addObstacle(v)
}

// explainElection says why a member of a group has no leader.
func (m *Monitor) explainElection(f *Finding, g *replica.Group, v *diagnosis.View) {
	var mismatches []string
	for i := range v.Peers {
		if p := &v.Peers[i]; slices.Contains(g.MismatchedPeers(), p.ID) {
			p.Reached, p.Why = false, mismatchText(p.ID)
			mismatches = append(mismatches, p.Why)
		}
	}
	group := diagnosis.Group{Name: g.Name(), Members: g.Members().Configuration}
	cluster := m.recentCluster()
	v.Voters = cmp.Or(cluster.Voters, m.opts.Voters)
	for _, x := range cluster.Groups {
		if x.ID == g.ID() && x.Placement != nil {
			group.Replicas = x.Placement.Replicas
		}
	}
	obstacle, obstructed := v.FirstObstacle()
	switch p, lacksQuorum := v.NoQuorum(&group); {
	case lacksQuorum:
		p.Cause = noLeader + p.Cause
		f.detail = p
		f.Text = p.Cause + "; " + p.Next
	case len(mismatches) > 0:
		f.Text = noLeader + strings.Join(mismatches, "; ")
	case obstructed:
		f.Text = strings.TrimSuffix(noLeader, ": ") // addObstacle continues it.
		f.detail.Cause = noLeader + obstacle.Cause
		f.detail.Next = obstacle.Next
	default:
		f.detail.Next = v.MovedVotes()
	}
}
