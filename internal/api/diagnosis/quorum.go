package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// voter returns another voter, even if this node has no link to it.
func (v *View) voter(id raft.NodeID) *Peer {
	if p := v.peer(id); p != nil {
		return p
	}
	return &Peer{ID: id, Why: string(id) + " has no known address"}
}

// tally counts one set of voters, and lists those for which absent is true.
func (v *View) tally(g *Group, old bool, absent func(*Peer) bool) (voters int, missing []raft.NodeID) {
	for _, m := range g.Members.Members {
		if (old && !m.WasVoter) || (!old && !m.Voter) {
			continue
		}
		voters++
		if m.ID != v.Self && absent(v.voter(m.ID)) {
			missing = append(missing, m.ID)
		}
	}
	return voters, missing
}

// NoQuorum returns the problem of a group without a leader if this node reaches no majority of its voters. The
// cause continues the text "knows no leader: ".
func (v *View) NoQuorum(g *Group) (p model.Problem, found bool) {
	for _, old := range []bool{false, true} { // A joint configuration needs a majority of both sets.
		voters, missing := v.tally(g, old, func(p *Peer) bool { return !p.Reached })
		here, needed := voters-len(missing), voters/2+1
		if voters == 0 || here >= needed {
			continue
		}
		var reasons []string
		for _, id := range missing {
			reasons = append(reasons, v.voter(id).Why)
		}
		p = Found(NoQuorum, model.SeverityProblem, string(v.Self.Name()), g.Name, fmt.Sprintf(
			"no majority: of %d voters this node reaches %d, itself included, and %d are needed; %s",
			voters, here, needed, strings.Join(reasons, "; ")))
		p.Next = "bring back " + someOf(needed-here, missing)
		// A recovery while the others still run would leave two clusters.
		if slices.ContainsFunc(missing, v.knownToRun) {
			p.Next += " by repairing the network"
		} else {
			p.Next += v.scaleUp() + "; if they are lost for good, " + recovery(g)
		}
		return p, true
	}
	return p, false
}

// MovedVotes returns the next step for a group without a leader whose voters seem to be there, or "". A node that
// was down does not know where the cluster has moved the votes since, so any missing member may have one.
func (v *View) MovedVotes() string {
	var missing []raft.NodeID
	for _, p := range v.Peers {
		if p.Missed && !slices.Contains(missing, p.ID.Name()) { // A node that has rejoined has two IDs for a while.
			missing = append(missing, p.ID.Name())
		}
	}
	if v.Voters == 0 || len(missing) == 0 {
		return ""
	}
	return "if it lasts, the votes may have moved while this node was down, so bring back " +
		text.Names(names(missing...)) + v.scaleUp()
}

// scaleUp continues the advice to bring members back. Generated names don't tell which replicas those are, and the
// cluster may have moved the votes to any of them.
func (v *View) scaleUp() string {
	if v.Voters == 0 {
		return ""
	}
	replicas := map[raft.NodeID]bool{v.Self.Name(): true}
	for _, p := range v.Peers {
		replicas[p.ID.Name()] = true
	}
	return fmt.Sprintf("; if the service was scaled down, scale it up to %d replicas, with their disks", len(replicas))
}

// knownToRun is runs for a peer that may have stopped a moment ago.
func (v *View) knownToRun(id raft.NodeID) bool {
	p := v.voter(id)
	return len(p.Misses) > 0 || (p.Missed && v.runs(id))
}

func someOf(count int, ids []raft.NodeID) string {
	if count == len(ids) {
		return text.Names(names(ids...))
	}
	return fmt.Sprintf("%d of %s", count, text.Names(names(ids...)))
}

// recovery says how to recover a group whose voters are lost. It has no semicolon, which would end the clause that
// fault.WithoutLastResort removes.
func recovery(g *Group) string {
	if g.Replicas > 0 {
		return "run ledgerkv group recover " + Argument(g.Name, "NAME") + ": see " + recoveryPage +
			`, "A placed group is lost"`
	}
	return "run ledgerkv recover on a voter or a spare: see " + recoveryPage + `, "The majority is lost"`
}

// margin returns a warning if a group has a majority, and would lose it with one more voter. A single voter is
// taken to be intended.
func (v *View) margin(g *Group) []model.Problem {
	voters, missing := v.tally(g, false, func(p *Peer) bool { return p.Missed })
	if voters < 2 || voters-len(missing) != voters/2+1 {
		return nil
	}
	p := model.Problem{Severity: model.SeverityWarning, Groups: []string{g.Name}}
	if voters == 2 {
		p.Code, p.Nodes = TwoVoters, names(g.Members.Voters()...)
		p.Cause = "there are only two voters: writes stop if either one fails"
		p.Next = v.thirdVoter(g)
	} else {
		p.Code, p.Nodes = NoMargin, names(missing...)
		p.Cause = fmt.Sprintf("%d of %d voters are reachable: writes stop if one more fails", voters-len(missing), voters)
		p.Next = "stop no other voter until the missing ones are back or replaced"
		if v.Voters > 0 {
			p.Next += "; a new node with the same settings takes a missing vote"
		}
	}
	return []model.Problem{p}
}

// thirdVoter says how a group with two voters gets another.
func (v *View) thirdVoter(g *Group) string {
	learner := slices.IndexFunc(g.Members.Members, func(m raft.Member) bool { return !m.Voter && !m.Leaves })
	switch {
	case g.Replicas == 2:
		return "the number of replicas is fixed, so move the data to a new group: ledgerkv group create NAME --replicas 3"
	case v.Voters == 2:
		return "run at least three nodes, and restart them one at a time with --voters 3 (Voters in Go)"
	case learner >= 0 && g.Members.Members[learner].Promote:
		return "keep " + text.Names(names(g.Members.Members[learner].ID)) + " running: it votes once it has caught up"
	case v.Voters > 0:
		return "start another node with the same settings, or promote one that you have demoted: " +
			"ledgerkv member promote NODE"
	case learner >= 0:
		return "run: ledgerkv member promote " + Argument(g.Members.Members[learner].ID.Name(), "NODE")
	}
	return "start a third node with --seeds, or start it with --join and run: ledgerkv member add NEW=HOST:PORT"
}
