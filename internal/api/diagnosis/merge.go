package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Answer is the result of asking a node for its status.
type Answer struct {
	// Status is current if Failure is empty. Otherwise it has what is known of the node, at least its ID or its
	// client address.
	Status  model.NodeStatus
	Failure string
	// Down is set if the asker is a member, and gets no peer messages from the node either.
	Down bool
	// NoPort is set if the node could not be asked, because it has no known client address.
	NoPort bool
	// Denied is set if the asker is a member, and the node has answered that it needs a user.
	Denied bool
}

// settleSeconds is how long after its start a node may be unheard by its peers although the network works.
const settleSeconds = 5

// Merge joins the members' lists into one for the cluster, the most severe problem first. It adds what only the
// asker can know: who gave no answer, and that a node which its peers miss did answer. The first answer with a
// cluster ID names the cluster.
func Merge(answers []Answer) []model.Problem {
	m := merger{answers: answers, running: map[string]*model.NodeStatus{}, led: map[string]bool{}}
	for i := range answers {
		if answers[i].Failure == "" {
			m.noteRunning(&answers[i].Status)
		}
	}
	for i := range answers {
		if a := &answers[i]; a.Failure == "" {
			for _, p := range a.Status.Problems {
				m.add(m.corrected(p, &a.Status))
			}
			m.addSplit(&a.Status)
		}
	}
	for i := range answers {
		if answers[i].Failure != "" {
			m.addSilent(&answers[i])
		}
	}
	return ordered(joinNodes(m.found))
}

type merger struct {
	answers []Answer
	// running has the nodes that have answered, and first is the first of them with a cluster ID.
	running map[string]*model.NodeStatus
	first   *model.NodeStatus
	// led has the groups that have a working leader.
	led   map[string]bool
	found []model.Problem
}

func (m *merger) noteRunning(s *model.NodeStatus) {
	m.running[s.ID] = s
	if m.first == nil && clusterID(s) != "" {
		m.first = s
	}
	for i := range s.Groups {
		if s.Groups[i].Ready {
			m.led[s.Groups[i].Name] = true
		}
	}
}

func clusterID(s *model.NodeStatus) string {
	if s.Cluster == nil {
		return ""
	}
	return s.Cluster.ID
}

// corrected revises a member's conclusion in the light of the others' answers.
func (m *merger) corrected(p model.Problem, by *model.NodeStatus) model.Problem {
	switch {
	case p.Code == MemberDown && len(p.Nodes) == 1:
		// A node that is starting, stalled or in another cluster is silent for a reason of its own.
		s := m.running[p.Nodes[0]]
		if s != nil && s.Unready == "" && s.UptimeSeconds >= settleSeconds && clusterID(s) == clusterID(by) {
			return partition(s.ID, by.ID, by.Peer)
		}
	case p.Code == NoQuorum && slices.ContainsFunc(p.Groups, func(g string) bool { return m.led[g] }):
		p.Next = "reconnect the node to the others, which have a leader; don't recover the cluster"
	case p.Code == NoQuorum && m.mostVotersRun(by, p.Groups):
		p.Next = "reconnect the voters, of which a majority is running; don't recover the cluster"
	}
	return p
}

// mostVotersRun reports whether a majority of the voters of one of a node's named groups has answered.
func (m *merger) mostVotersRun(s *model.NodeStatus, groups []string) bool {
	return slices.ContainsFunc(s.Groups, func(g model.GroupStatus) bool {
		balance := 0
		for _, member := range g.Members {
			if other := m.running[member.ID]; member.Voter && other != nil && other.Unready == "" {
				balance++
			} else if member.Voter {
				balance--
			}
		}
		return balance > 0 && slices.Contains(groups, g.Name)
	})
}

// add adds a problem. Those of the network are listed once, although each member has its own words for them.
func (m *merger) add(p model.Problem) {
	ofNetwork := p.Code == MemberDown || p.Code == Partition || p.Code == RoundTrip
	if !ofNetwork {
		m.found = append(m.found, p)
		return
	}
	switch i := m.find(p.Code, p.Nodes...); {
	case i < 0:
		m.found = append(m.found, p)
	case p.Code == RoundTrip && p.Severity == model.SeverityProblem: // One end may have a majority nearby.
		m.found[i] = p
	}
}

func (m *merger) find(code string, nodes ...string) int {
	return slices.IndexFunc(m.found, func(p model.Problem) bool { return p.Code == code && slices.Equal(p.Nodes, nodes) })
}

func (m *merger) addSplit(s *model.NodeStatus) {
	if id := clusterID(s); id != "" && id != clusterID(m.first) {
		m.add(Found(ClusterSplit, model.SeverityProblem, s.ID, "", fmt.Sprintf(
			"is in cluster %s, but %s is in cluster %s: the two share no data", id, m.first.ID, clusterID(m.first))))
	}
}

// addSilent adds the problem of a node that gave no answer, unless its peers have reported it.
func (m *merger) addSilent(a *Answer) {
	name := cmp.Or(a.Status.ID, m.nameAt(a.Status.Client), a.Status.Client)
	info, voters := m.recordOf(name)
	if info.Leaving && !info.Voter {
		return // It has handed over its duties.
	}
	if a.Down {
		m.add(memberDown(name, a.Failure, info.ID != "" && !info.Voter, voters))
	}
	if i := m.find(MemberDown, name); i >= 0 {
		if dir := a.Status.Dir; dir != "" {
			m.found[i].Next = strings.Replace(m.found[i].Next, startAgain, startAgain+", with its directory "+dir, 1)
		}
		return
	}
	p := model.Problem{Code: NoStatus, Severity: model.SeverityProblem, Nodes: []string{name},
		Cause: "does not answer on its client port: " + a.Failure,
		Next:  "start it if it has stopped; otherwise check its client address, its log and the network"}
	switch {
	case a.NoPort:
		p.Severity = model.SeverityWarning
		p.Cause = "is connected to its peers, but its status is unavailable: it has no client port, " +
			"or has not announced its address"
		p.Next = "give it a client port, or read its problems in its log"
	case a.Denied:
		p.Severity = model.SeverityWarning
		p.Cause = "is running, but shows its status only to users: it has yet to connect to this node"
		p.Next = "run ledgerkv status"
	case m.running[name] != nil && a.Status.ID == "":
		return // This is an outdated address.
	}
	if m.find(NoStatus, name) < 0 {
		m.add(p)
	}
}

// nameAt returns the member that has a client address, or "".
func (m *merger) nameAt(address string) string {
	for i := range m.answers {
		for _, g := range m.answers[i].Status.Groups {
			for _, member := range g.Members {
				if member.Client == address {
					return member.ID
				}
			}
		}
	}
	return ""
}

// recordOf returns what the cluster records of a node, and the number of voters that it maintains.
func (m *merger) recordOf(name string) (info model.NodeInfo, voters int) {
	if m.first == nil {
		return info, 0
	}
	c := m.first.Cluster
	if i := slices.IndexFunc(c.Nodes, func(n model.NodeInfo) bool { return n.ID == name }); i >= 0 {
		info = c.Nodes[i]
	}
	return info, c.Voters
}
