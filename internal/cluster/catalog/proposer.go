package catalog

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file chooses nodes for a command, with what its proposer knows and the catalog does not. These rules can change
// without a new format (docs/internals/adr/0018).

// Space is what a node tells its peers about its disk. The values are part of the peer protocol.
type Space uint8

// The values of Space, from best to worst. A node that says nothing counts as having room.
const (
	HasRoom Space = iota
	LowOnSpace
	OutOfSpace
)

// condition says how well a node can take a new replica. A node is chosen only if none in a better condition is left.
type condition uint8

const (
	inOrder condition = iota
	// starting is a node that has yet to catch up.
	starting
	lowOnSpace
	// overflowed is a node that a copy has filled, and that has room again. Only the policy knows of that.
	overflowed
	// unable is a node that runs, and says that it can't take a vote.
	unable
	outOfSpace
	away
)

// conditionOf returns the condition of a node that runs.
func (s *State) conditionOf(n *Node, space Space) condition {
	able := n.Able || !s.Automatic()
	switch {
	case space == OutOfSpace:
		return outOfSpace
	case !able && !n.isStarting() && !n.restartsInPlace():
		return unable
	case space == LowOnSpace:
		return lowOnSpace
	case !able:
		return starting
	}
	return inOrder
}

// Proposer is what the node that proposes a command knows about the nodes.
type Proposer struct {
	Self    raft.NodeID
	Reaches func(raft.NodeID) bool
	Space   func(raft.NodeID) Space
	// Pending has each node's number of replicas in the groups that Self has proposed, and the catalog lacks so far.
	Pending map[raft.NodeID]int
}

// conditionFor returns a node's condition as a proposer sees it.
func (s *State) conditionFor(p Proposer, id raft.NodeID) condition {
	n := s.Node(id)
	if !p.Reaches(id) || n.isAway() {
		return away
	}
	if c := s.conditionOf(n, p.Space(id)); c != starting { // An empty group needs no node that has caught up.
		return c
	}
	return inOrder
}

// Place chooses the voters of a new group: the named nodes, and as many others as it takes to have count.
//
// Create.Nodes is to have only the first fixed ones. The catalog chooses the rest again when it applies the command.
// It then counts every earlier group, so groups that are proposed together spread as if they came one by one.
func (s *State) Place(named []raft.NodeID, count int, p Proposer) (voters []raft.NodeID, fixed int, err error) {
	hosts := s.hosts(nil)
	for _, name := range named {
		id := s.successor(s.Resolve(name))
		if !slices.Contains(hosts, id) || slices.Contains(voters, id) {
			kind := "voters"
			if s.Automatic() {
				kind = "voters and spares"
			}
			return nil, 0, fmt.Errorf("expected different nodes among the %s %q, found %q", kind, hosts, named)
		}
		voters = append(voters, id)
	}
	if count < len(voters) || count > len(hosts) {
		return nil, 0, fmt.Errorf("expected %d to %d replicas, found %d", max(1, len(voters)), len(hosts), count)
	}
	conditions := map[raft.NodeID]condition{}
	for _, id := range hosts {
		conditions[id] = s.conditionFor(p, id)
	}
	load := &load{state: s}
	free := s.hosts(voters)
	fixed = len(named)
	if slices.ContainsFunc(free, func(id raft.NodeID) bool { return conditions[id] != s.recordedCondition(id) }) {
		fixed = count // The catalog would choose a node that is full or down.
		// Every other node may be proposing as many groups as this one, and choosing the same nodes for them.
		for id, pending := range p.Pending {
			load.counts()[id] += pending * len(hosts)
		}
		// Each proposer begins with itself, so that they choose different ones of equal nodes.
		self := max(0, slices.Index(free, p.Self))
		free = slices.Concat(free[self:], free[:self])
	}
	others := load.chooseFrom(free, voters, count-len(voters), func(id raft.NodeID) condition { return conditions[id] })
	return append(voters, others...), fixed, nil
}

// Avoided returns the nodes that a command lists as Unreachable, so that the catalog gives them replicas last. The
// command takes the replicas of the nodes in leaving.
//
// The catalog treats all listed nodes alike. So a node that a group may need is not listed beside a worse one.
func (s *State) Avoided(p Proposer, leaving []raft.NodeID) []raft.NodeID {
	var conditions []condition
	for _, id := range s.Voters() {
		if !slices.Contains(leaving, id) {
			conditions = append(conditions, s.conditionFor(p, id))
		}
	}
	slices.Sort(conditions)
	replicas := 1
	for g := range s.placed {
		replicas = max(replicas, int(g.Placement.Replicas))
	}
	return slices.DeleteFunc(s.Voters(), func(id raft.NodeID) bool {
		own := s.conditionFor(p, id)
		better, _ := slices.BinarySearch(conditions, own)
		mayBeNeeded := better < replicas
		return own == inOrder || (mayBeNeeded && slices.ContainsFunc(conditions, func(c condition) bool { return c > own }))
	})
}
