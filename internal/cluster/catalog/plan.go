package catalog

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Peers is what a leader knows about the other nodes.
type Peers struct {
	// CaughtUp reports whether a member has the group's log and can store more.
	CaughtUp func(raft.NodeID) bool
	// Lost reports whether a node has been unreachable for long enough to be replaced.
	Lost func(raft.NodeID) bool
}

// Step is a set of changes that a group makes atomically.
type Step []raft.MemberChange

// Plan returns the steps of which a group can take any one next. A leader tries them in turn, so that one
// that keeps failing does not hold up the others.
func (s *State) Plan(g *Group, peers Peers) (steps []Step) {
	c := g.Members
	automatic := s.Automatic()
	if automatic && !g.Everywhere() {
		return s.planMoves(g, peers)
	}
	if automatic {
		steps = append(steps, s.planVotes(g, peers))
	}
	for _, m := range c.Members {
		if by := s.successor(m.ID); by != m.ID && s.predecessors(c, by)[0].ID == m.ID {
			steps = append(steps, s.replacement(c, by, peers))
		}
	}
	var version uint64
	for _, goal := range g.Goals {
		change, needed := s.changeFor(goal, c)
		movesVote := change.Kind == raft.PromoteMember || change.Kind == raft.DemoteMember
		if !needed || (automatic && movesVote) || s.mustWait(g, goal, peers) {
			continue
		}
		if goal.Kind == raft.AddLearner && !g.Everywhere() { // A node that is down must not hold up a removal.
			steps = slices.Insert(steps, 0, Step{change})
			continue
		}
		if goal.Version != version {
			steps = append(steps, nil)
			version = goal.Version
		}
		steps[len(steps)-1] = append(steps[len(steps)-1], change)
	}
	return slices.DeleteFunc(steps, func(step Step) bool { return len(step) == 0 })
}

// mustWait reports whether a goal has to wait for another change.
func (s *State) mustWait(g *Group, goal Goal, peers Peers) bool {
	switch goal.Kind {
	case raft.AddLearner, raft.AddVoter:
		return len(s.predecessors(g.Members, goal.ID)) > 0
	case raft.RemoveMember, raft.DemoteMember:
		if g.Everywhere() || goal.Force {
			return false
		}
		// A placed group gives up a working copy only once it has the new one.
		copying := slices.ContainsFunc(s.plannedVoters(g), func(id raft.NodeID) bool { return !g.Members.IsVoter(id) })
		return copying && g.Members.IsVoter(goal.ID) && !peers.Lost(goal.ID)
	}
	return false
}

// changeFor returns the change that fulfills a goal in a configuration, and whether one is needed.
func (s *State) changeFor(goal Goal, c raft.Configuration) (change raft.MemberChange, needed bool) {
	change = goal.MemberChange
	m, member := c.Member(goal.ID)
	switch goal.Kind {
	case raft.AddLearner, raft.AddVoter:
		if !member {
			return s.described(change), true
		}
		return change, !m.Voter && (goal.Kind == raft.AddVoter || m.Promote != goal.Promote)
	case raft.RemoveMember:
		return change, member
	case raft.PromoteMember:
		return change, member && !m.Voter
	case raft.DemoteMember:
		if m.Promote {
			change.Kind = raft.AddLearner // which cancels the promotion
		}
		return change, m.Voter || m.Promote
	case raft.SetAddress:
		return change, member && m.Address != goal.Address
	case raft.SetPriority:
		return change, member && m.Priority != goal.Priority
	}
	return change, false
}

// described completes a change that adds a node.
func (s *State) described(c raft.MemberChange) raft.MemberChange {
	if n := s.Node(c.ID); n != nil {
		c.Address = n.Address
		c.Directory = n.Directory
		c.Priority = n.Priority
	}
	return c
}

// openGoals returns the goals that remain if a leader that has read the given version has these members.
func (s *State) openGoals(g *Group, c raft.Configuration, version uint64) (open []Goal) {
	for _, goal := range g.Goals {
		_, needed := s.changeFor(goal, c)
		arrives := (roleIn(c, goal.ID) == Removed && len(s.predecessors(c, goal.ID)) > 0) ||
			slices.ContainsFunc(open, func(x Goal) bool { return x.ID == goal.ID && adds(x.Kind) })
		if needed || arrives || goal.Version > version {
			open = append(open, goal)
		}
	}
	return open
}

// Fulfills reports whether a group has reported the changes. A learner need not be promoted yet.
func (s *State) Fulfills(g *Group, changes []raft.MemberChange) bool {
	goals := g.Goals
	if !g.Everywhere() { // A group without a leader holds up only the changes that concern it.
		goals = s.openGoals(g, g.Members, s.Version)
	}
	return !slices.ContainsFunc(goals, func(goal Goal) bool {
		return slices.ContainsFunc(changes, func(x raft.MemberChange) bool { return x.ID == goal.ID })
	})
}

// replacement returns the next step for a node that has predecessors in a group. The node gets a vote only
// in the step in which a predecessor loses one.
func (s *State) replacement(c raft.Configuration, id raft.NodeID, peers Peers) (step Step) {
	old := s.predecessors(c, id)
	if !s.mayReplace(old, peers) {
		return nil
	}
	m, member := c.Member(id)
	add := s.described(raft.MemberChange{Kind: raft.AddLearner, ID: id})
	learners := slices.DeleteFunc(slices.Clone(old), func(m raft.Member) bool { return m.Voter })
	switch first := old[0]; {
	case m.Voter:
		return removal(old)
	case first.Voter && !s.Node(first.ID).IfLost: // Raft itself promotes the learner.
		if m.Replaces == first.ID {
			return removal(learners)
		}
		add.Promote = true
		add.Replaces = first.ID
		return append(removal(learners), add)
	case !member:
		add.Priority = first.Priority
		add.Promote = first.Promote
		if s.successor(first.Replaces) != id {
			add.Replaces = first.Replaces
		}
		return append(removal(learners), add)
	case !first.Voter:
		return removal(old)
	case peers.CaughtUp(id):
		return append(Step{{Kind: raft.PromoteMember, ID: id}}, removal(old)...)
	}
	return nil
}

func (s *State) mayReplace(old []raft.Member, peers Peers) bool {
	return !slices.ContainsFunc(old, func(m raft.Member) bool { return s.Node(m.ID).IfLost && !peers.Lost(m.ID) })
}

func removal(members []raft.Member) (step Step) {
	for _, m := range members {
		step = append(step, raft.MemberChange{Kind: raft.RemoveMember, ID: m.ID})
	}
	return step
}

// PlanOwn is Plan for the catalog's own group, whose members are c. A node stays a member as long as it
// belongs to any group, because it may have to reconcile that group.
func (s *State) PlanOwn(c raft.Configuration, peers Peers) (steps []Step) {
	if s.Automatic() {
		return s.planOwnAutomatically(c, peers)
	}
	var votes Step
	for i := range s.Nodes {
		n := &s.Nodes[i]
		switch m, member := c.Member(n.ID); {
		case !member && n.Stays():
			steps = append(steps, Step{{Kind: raft.AddLearner, ID: n.ID, Address: n.Address, Directory: n.Directory}})
		case !member:
		case m.Address != n.Address:
			steps = append(steps, Step{{Kind: raft.SetAddress, ID: n.ID, Address: n.Address}})
		case !m.Voter && s.getsVote(c, n, peers):
			votes = append(votes, raft.MemberChange{Kind: raft.PromoteMember, ID: n.ID})
		case m.Voter && s.losesVote(c, n, peers):
			votes = append(votes, raft.MemberChange{Kind: raft.DemoteMember, ID: n.ID})
		case !m.Voter && max(n.Role, s.highestRole(n.ID)) == Removed && !s.delaysDrop(n.ID):
			steps = append(steps, removal([]raft.Member{m}))
		}
	}
	if len(votes) > 0 {
		steps = slices.Insert(steps, 0, votes)
	}
	return steps
}

// getsVote reports whether a learner of the catalog is to be promoted now. A joining node first has to
// vote in a group, so that stopping it before then costs no quorum.
func (s *State) getsVote(c raft.Configuration, n *Node, peers Peers) bool {
	if !n.Stays() || n.Role != Voter || !peers.CaughtUp(n.ID) || !s.mayReplace(s.predecessors(c, n.ID), peers) {
		return false
	}
	joining := false
	for g := range s.running {
		if g.Members.IsVoter(n.ID) {
			return true
		}
		joining = joining || s.Changing(g, n.ID)
	}
	return !joining
}

func (s *State) losesVote(c raft.Configuration, n *Node, peers Peers) bool {
	if by := s.Node(n.ReplacedBy); by != nil && by.Role == Voter {
		m, member := c.Member(by.ID)
		return m.Voter || (member && m.Address == by.Address && s.getsVote(c, by, peers))
	}
	if n.Role == Voter {
		return false
	}
	// Like a placed group, the catalog keeps a working voter until its copies are made.
	return !s.anyRunning(func(g *Group) bool { return !g.Everywhere() && g.Members.IsVoter(n.ID) }) || peers.Lost(n.ID)
}
