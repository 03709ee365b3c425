package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxPartitions bounds the broken links that a member lists: their number grows with the square of the nodes.
const maxPartitions = 20

// runs reports whether this node or one of its peers hears a node.
func (v *View) runs(id raft.NodeID) bool {
	return id == v.Self || slices.ContainsFunc(v.Peers, func(p Peer) bool {
		return (p.ID == id && !p.Missed) || slices.Contains(p.Hears, id)
	})
}

// rejoins reports whether a node runs under another ID than this one.
func (v *View) rejoins(id raft.NodeID) bool {
	return id.Name() == v.Self.Name() || slices.ContainsFunc(v.Peers, func(p Peer) bool {
		return p.ID != id && p.ID.Name() == id.Name() && !p.Missed
	})
}

func (v *View) membersDown() (found []model.Problem) {
	for _, p := range v.Peers {
		if p.Missed && !v.runs(p.ID) && !v.rejoins(p.ID) {
			why := strings.TrimLeft(strings.TrimPrefix(p.Why, string(p.ID)), ": ")
			found = append(found, memberDown(string(p.ID.Name()), why, p.Spare, v.Voters))
		}
	}
	return found
}

const startAgain = "start it again"

func memberDown(name, why string, spare bool, voters int) model.Problem {
	p := model.Problem{Code: MemberDown, Severity: model.SeverityProblem, Nodes: []string{name},
		Cause: "is unreachable: " + why, Next: startAgain + ", or repair its network; "}
	if spare {
		p.Severity = model.SeverityWarning
	}
	switch node := Argument(name, "NODE"); {
	case voters > 0 && spare:
		p.Next += "if it is gone for good, the cluster forgets it by itself"
	case voters > 0:
		p.Next += "if it is gone for good, start a new node with the same settings, which takes its vote"
	case spare:
		p.Next += "if it is gone for good, run: ledgerkv member remove " + node
	default:
		p.Next += `if its disk was lost or wiped, see docs/operations/membership.md, "Rejoin with an empty disk"; ` +
			"if it is gone for good, run: ledgerkv member replace " + node + " NEW=HOST:PORT"
	}
	return p
}

// partitions returns a problem for each direction in which the messages of a running member don't arrive.
func (v *View) partitions() (found []model.Problem) {
	cut := map[raft.NodeID]bool{}
	add := func(from, to raft.NodeID, address string) {
		member := from == v.Self || v.peer(from) != nil
		if !member || !v.runs(from) {
			return
		}
		cut[from], cut[to] = true, true
		if len(found) < maxPartitions {
			found = append(found, partition(string(from.Name()), string(to.Name()), address))
		}
	}
	for _, p := range v.Peers {
		if p.Missed {
			add(p.ID, v.Self, v.Address)
		}
	}
	for _, p := range v.Peers {
		for _, from := range p.Misses {
			add(from, p.ID, p.Address)
		}
	}
	if hub := v.connectedVoter(cut); hub != raft.None {
		for i := range found {
			found[i].Next += "; until then, let a voter lead that reaches everyone: ledgerkv transfer --to " +
				Argument(hub.Name(), "NODE")
		}
	}
	return found
}

// connectedVoter returns a running voter of all groups that is at neither end of a broken link, or raft.None.
func (v *View) connectedVoter(cut map[raft.NodeID]bool) raft.NodeID {
	if len(v.Groups) == 0 {
		return raft.None
	}
	for _, id := range v.Groups[0].Members.Voters() {
		lacksVote := func(g Group) bool { return !slices.Contains(g.Members.Voters(), id) }
		reached := id == v.Self || v.voter(id).Reached
		if reached && !cut[id] && !slices.ContainsFunc(v.Groups, lacksVote) {
			return id
		}
	}
	return raft.None
}

func partition(from, to, address string) model.Problem {
	sender, receiver := text.OnLine([]byte(from)), text.OnLine([]byte(to))
	return model.Problem{Code: Partition, Severity: model.SeverityProblem, Nodes: []string{from, to},
		Cause: fmt.Sprintf("%s can't reach %s, although both are running", sender, receiver),
		Next: fmt.Sprintf("check the firewall, routes, DNS and certificates from %s to %s; if %s has moved, run: "+
			"ledgerkv member address %s=HOST:PORT", sender, cmp.Or(address, "the peer port of "+receiver), receiver,
			Argument(to, "NODE"))}
}

// longRoundTrips returns a problem for each peer that is too far away. The default timeout of 500 ms supports
// 300 ms, and the limit leaves room for the error of the measurement.
func (v *View) longRoundTrips() (found []model.Problem) {
	var longest time.Duration
	for _, p := range v.Peers {
		longest = max(longest, p.RoundTrip)
	}
	// Coarse steps keep the advice the same on all nodes, and from one measurement to the next.
	const step = time.Second
	enough := (2*longest + step - 1).Truncate(step)
	for _, p := range v.Peers {
		if p.RoundTrip <= v.ElectionTimeout*2/3 {
			continue
		}
		pair := names(v.Self, p.ID)
		slices.Sort(pair)
		severity := model.SeverityWarning
		if v.outOfRange(&p) && v.quorumIsOutOfRange() {
			severity = model.SeverityProblem
		}
		found = append(found, model.Problem{Code: RoundTrip, Severity: severity, Nodes: pair,
			Cause: fmt.Sprintf("a round trip between %s and %s takes %v, which is too long for the election timeout of %v",
				text.Names(pair[:1]), text.Names(pair[1:]), p.RoundTrip.Round(time.Millisecond), v.ElectionTimeout),
			Next: fmt.Sprintf("restart the nodes one at a time with --election %v (timings.election in the "+
				"configuration, ElectionTimeout in Go)", enough)})
	}
	return found
}

// outOfRange reports whether a peer's answers come after the election timeout, and so too late to count.
func (v *View) outOfRange(p *Peer) bool { return p.RoundTrip >= v.ElectionTimeout }

// quorumIsOutOfRange reports whether this node has a group in which no majority answers it in time.
func (v *View) quorumIsOutOfRange() bool {
	return slices.ContainsFunc(v.Groups, func(g Group) bool {
		voters, late := v.tally(&g, false, func(p *Peer) bool { return p.Missed || v.outOfRange(p) })
		return voters > 0 && voters-len(late) <= voters/2
	})
}

// FirstObstacle returns the problem that Obstacle begins with.
func (v *View) FirstObstacle() (p model.Problem, found bool) {
	all := slices.Concat(v.partitions(), v.longRoundTrips())
	if len(all) == 0 {
		return p, false
	}
	return all[0], true
}

// Obstacle returns a sentence on what in the network may keep this node from finding or following a leader, or "".
func (v *View) Obstacle() string {
	var parts []string
	broken := v.partitions()
	for _, p := range broken[:min(len(broken), 4)] {
		parts = append(parts, p.Cause)
	}
	if far := v.longRoundTrips(); len(far) > 0 {
		parts = append(parts, far[0].Cause+": "+far[0].Next)
	}
	return strings.Join(parts, "; ")
}
