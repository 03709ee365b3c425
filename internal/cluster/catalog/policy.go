package catalog

import (
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file is the policy of automatic membership (docs/internals/adr/0018). Only the catalog's leader chooses roles
// and moves, so those rules can change without a new format. That does not hold for policy_leaders.go.

// Contact says for how long the catalog's leader has not heard from a node.
type Contact uint8

// The contacts, in ascending order of silence.
const (
	// Answers means that the node is connected, and has just been heard.
	Answers Contact = iota
	// Silent means that the leader can't tell yet whether the node is down.
	Silent
	// Lost means that the node has been silent for long enough to lose its vote.
	Lost
	// Gone means that the node has been silent for longer than a reboot.
	Gone
)

// maxAbsentSpares limits the absent spares that are not forgotten yet. A fast deployment would otherwise reach
// MaxNodes.
const maxAbsentSpares = 16

// decision is the policy's work on copies of the records of the nodes that stay.
type decision struct {
	state     *State
	contact   func(raft.NodeID) Contact
	space     func(raft.NodeID) Space
	overflows *Overflows
	nodes     []*Node
}

// Decide returns the next write of the policy, or nil if there is nothing to do. It depends only on its
// arguments, and changes only o.
func (s *State) Decide(contact func(raft.NodeID) Contact, space func(raft.NodeID) Space, o *Overflows) *Assign {
	if !s.Automatic() {
		return nil
	}
	d := decision{state: s, contact: contact, space: space, overflows: o}
	for n := range s.staying {
		d.nodes = append(d.nodes, new(*n))
	}
	d.markAbsent()
	d.promote()
	d.demote()
	d.spread()
	d.forget()
	a := Assign{Moves: d.moveReplicas()}
	for _, n := range d.nodes {
		if *n != *s.Node(n.ID) {
			a.Nodes = append(a.Nodes, Assignment{ID: n.ID, Role: n.Role, Absent: n.Absent})
		}
	}
	if a.Nodes == nil && a.Moves == nil {
		return nil
	}
	a.Basis = s.basis()
	return &a
}

// markAbsent leaves a silent node as it is, because a new leader finds an absent node merely silent.
func (d *decision) markAbsent() {
	for _, n := range d.nodes {
		if contact := d.contact(n.ID); contact != Silent {
			n.Absent = contact >= Lost
		}
	}
}

func (d *decision) filter(keep func(*Node) bool) (found []*Node) {
	for _, n := range d.nodes {
		if keep(n) {
			found = append(found, n)
		}
	}
	return found
}

func isVoter(n *Node) bool { return n.Role == Voter }

// isSpare reports whether a node has no vote, and the policy may give it one.
func (n *Node) isSpare() bool { return n.Role == Learner && n.Fixed != Learner }

func (d *decision) isCandidate(n *Node) bool {
	return n.isSpare() && n.Able && !n.Leaving && d.contact(n.ID) == Answers
}

// keepsVote reports whether a node is a voter that needs no replacement.
func (d *decision) keepsVote(n *Node) bool {
	switch {
	case n.Role != Voter, n.Leaving, n.Absent:
		return false
	case n.Able, n.Fixed == Voter:
		return true
	}
	// A voter that restarts is not able for a moment. One that has yet to get its votes may never get them.
	return !d.state.anyRunning(func(g *Group) bool { return g.sharesVoters() && !g.Members.IsVoter(n.ID) })
}

// sharesVoters reports whether a running group follows the nodes' roles.
func (g *Group) sharesVoters() bool { return g.Everywhere() && !g.Omitted && !g.Imported }

// inZone returns the number of a zone's voters that need no replacement.
func (d *decision) inZone(zone string) int {
	return len(d.filter(func(n *Node) bool { return n.Zone == zone && d.keepsVote(n) }))
}

// bestCandidate returns a candidate in the zone with the fewest voters, or nil. Of equal ones it returns the
// newest, because a deployment stops the old nodes next.
func (d *decision) bestCandidate() *Node {
	candidates := d.filter(d.isCandidate)
	if len(candidates) == 0 {
		return nil
	}
	slices.Reverse(candidates)
	return slices.MinFunc(candidates, func(a, b *Node) int { return cmp.Compare(d.inZone(a.Zone), d.inZone(b.Zone)) })
}

// worstVoter returns the voter that the cluster needs least, or nil if operators have chosen them all.
func (d *decision) worstVoter() *Node {
	voters := d.filter(func(n *Node) bool { return isVoter(n) && (n.Fixed != Voter || n.Leaving || n.Absent) })
	if len(voters) == 0 {
		return nil
	}
	return slices.MaxFunc(voters, func(a, b *Node) int {
		return cmp.Or(
			cmp.Compare(oneIf(!d.keepsVote(a)), oneIf(!d.keepsVote(b))),
			cmp.Compare(d.contact(a.ID), d.contact(b.ID)),
			cmp.Compare(d.inZone(a.Zone), d.inZone(b.Zone)),
			cmp.Compare(oneIf(!a.Able), oneIf(!b.Able)),
		)
	})
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}

// promote adds voters until enough of them need no replacement.
func (d *decision) promote() {
	for _, n := range d.filter(d.isCandidate) {
		if n.Fixed == Voter {
			n.Role = Voter
		}
	}
	for len(d.filter(d.keepsVote)) < int(d.state.Target) {
		n := d.bestCandidate()
		if n == nil {
			return
		}
		n.Role = Voter
	}
}

// demote never goes below the target. A voter without a successor keeps its vote, as it may only be restarting.
func (d *decision) demote() {
	for len(d.filter(isVoter)) > int(d.state.Target) {
		n := d.worstVoter()
		if n == nil {
			return
		}
		n.Role = Learner
	}
}

// spread moves one vote to a zone that has at least two fewer.
func (d *decision) spread() {
	to, from := d.bestCandidate(), d.worstVoter()
	if to != nil && from != nil && d.inZone(from.Zone) >= d.inZone(to.Zone)+2 {
		to.Role = Voter
		from.Role = Learner
	}
}

// forget removes the absent nodes that no quorum counts, if they are gone or too many.
func (d *decision) forget() {
	absent := d.filter(func(n *Node) bool {
		switch {
		case !n.Absent, n.Role != Learner:
			return false
		case d.state.role(n.ID) != Learner: // Only this decision demotes it, and no group has followed yet.
			return false
		case d.state.highestRole(n.ID) == Voter, d.state.mayGetVote(n.ID): // A quorum counts it, or soon may.
			return false
		default:
			// Its replica of a dropped group may still commit writes, so the group's name must stay taken.
			return !d.state.delaysDrop(n.ID)
		}
	})
	for i, n := range absent {
		if d.contact(n.ID) == Gone || len(absent)-i > maxAbsentSpares {
			n.Role = Removed
		}
	}
}

// mayGetVote reports whether a group's leader may be promoting a node, or has yet to report that it has done so. That
// is possible even if the policy has changed its mind since.
func (s *State) mayGetVote(id raft.NodeID) bool {
	return s.anyRunning(func(g *Group) bool {
		switch {
		case roleIn(g.Members, id) == Removed:
			return false
		case g.isPlaced():
			return g.hasGoal(id)
		default:
			return g.sharesVoters() && g.departure(id) != nil
		}
	})
}
