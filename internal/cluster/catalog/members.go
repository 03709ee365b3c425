package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/raft"
)

// The reasons for which a node can't join.
var (
	ErrRemoved   = errors.New("was removed from the cluster and does not add itself back")
	ErrNameTaken = errors.New("is the ID of another directory; IDs are never reused, choose a new one")
)

// CheckJoin returns why a node can't join, or nil. needed is false if the catalog has the request.
func (s *State) CheckJoin(j *Join) (needed bool, err error) {
	if err := cmp.Or(j.ID.Validate(), checkAddress(j.Address)); err != nil {
		return false, err
	}
	n := s.Node(j.ID)
	switch {
	case n == nil && !j.Permitted && len(s.replacedByJoin(j)) == 0:
		return false, fmt.Errorf("%s takes no member's place, and has no permission to join (--allow-join)", j.ID)
	case s.hasLostItsName(j):
		return false, fmt.Errorf("%s %w", j.ID, ErrNameTaken)
	case n == nil:
		return true, s.checkCapacity()
	case n.Directory != j.Directory:
		return false, fmt.Errorf("%s %w", j.ID, ErrNameTaken)
	case n.Forgotten:
		return true, s.checkCapacity()
	case !n.Stays():
		return false, fmt.Errorf("%s %w", j.ID, ErrRemoved)
	}
	return !n.Enrolled || len(s.replacedByJoin(j)) > 0 || (j.Address != "" && j.Address != n.Address), nil
}

// hasLostItsName reports whether another directory runs under the name of a node that may have been forgotten.
func (s *State) hasLostItsName(j *Join) bool {
	n := s.Node(j.ID)
	forgotten := n != nil && n.Forgotten
	unrecorded := n == nil && s.Extended && len(s.replacedByJoin(j)) == 0
	return (forgotten || unrecorded) && s.Node(s.Latest(j.ID.Name())).Stays()
}

func checkAddress(address string) error {
	if len(address) > raft.MaxAddressBytes || !utf8.ValidString(address) {
		return fmt.Errorf("expected an address of at most %d bytes of UTF-8, found %.300q", raft.MaxAddressBytes, address)
	}
	return nil
}

func (s *State) checkCapacity() error {
	count := 0
	for _, n := range s.Nodes {
		if n.Role != Removed {
			count++
		}
	}
	if count >= MaxNodes {
		return fmt.Errorf("the cluster has reached its limit of %d nodes", MaxNodes)
	}
	return nil
}

// replacedByJoin returns the nodes that a request replaces, unless they are being replaced already.
func (s *State) replacedByJoin(j *Join) (found []Node) {
	for _, n := range s.Nodes {
		rejoins := n.ID.Name() == j.ID.Name() && j.ID == j.ID.WithDirectory(j.Directory)
		named := j.Permitted && (n.ID == j.Replace || n.ID.Name() == j.Replace)
		if n.Stays() && n.ID != j.ID && (rejoins || named) {
			found = append(found, n)
		}
	}
	return found
}

func (s *State) join(j *Join) error {
	needed, err := s.CheckJoin(j)
	if !needed || err != nil || j.Follows != s.Latest(j.ID.Name()) {
		return err
	}
	if s.Node(j.ID) == nil {
		s.Nodes = append(s.Nodes, Node{ID: j.ID, Directory: j.Directory, Address: j.Address})
	}
	n := s.Node(j.ID)
	n.welcome()
	// A node that was added group by group keeps its role. If that is Voter, it gets the other groups, too.
	partialVoter := !n.Enrolled && n.Role == Voter
	rejoined := n.ID != n.ID.Name() // It takes only its old places.
	addEverywhere := n.Role == Removed || (partialVoter && j.Permitted && !rejoined)
	for _, old := range s.replacedByJoin(j) {
		addEverywhere = old.ID.Name() != n.ID.Name()
		n.Role = max(n.Role, old.Role)
		n.Priority = max(n.Priority, old.Priority)
		n.Fixed = old.Fixed
		s.replace(old.ID, n.ID, true)
	}
	n.Enrolled = true
	if addEverywhere {
		if s.Automatic() {
			n.Role = max(n.Role, Learner)
		} else {
			n.Role = Voter
		}
		s.setGoals(addition(n))
	}
	if j.Address != "" && j.Address != n.Address {
		n.Address = j.Address
		s.setGoals(raft.MemberChange{Kind: raft.SetAddress, ID: n.ID, Address: n.Address})
	}
	return nil
}

// welcome discards the outdated state of a forgotten node that returns.
func (n *Node) welcome() {
	if n.Forgotten {
		n.Forgotten = false
		n.Absent = false
		n.Announced = false
		n.Able = false
	}
}

// fix keeps the policy from undoing an operator's choice of a role.
func (s *State) fix(n *Node) {
	switch {
	case s.Automatic(), s.Extended && n.Role == Learner:
		n.Fixed = n.Role
	case s.Extended: // Without the policy, every node is added as a voter, so that is no choice.
		n.Fixed = Removed
	}
}

// addition returns the change that adds a node to a group in its intended role.
func addition(n *Node) raft.MemberChange {
	return raft.MemberChange{Kind: raft.AddLearner, ID: n.ID, Promote: n.Role == Voter}
}

// replace makes a node take over the places and the pending additions of another.
func (s *State) replace(old, by raft.NodeID, ifLost bool) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.ID == old {
			n.IfLost = ifLost
		}
		if (n.ID == old || n.ReplacedBy == old) && n.ID != by {
			n.ReplacedBy = by
		}
	}
	for g := range s.running {
		for i, goal := range g.Goals {
			if goal.ID == old && adds(goal.Kind) {
				g.Goals[i].ID = by
			}
		}
	}
}

// cancelJoin ends all pending additions of a node, and the replacements by it.
func (s *State) cancelJoin(id raft.NodeID) {
	for g := range s.running {
		g.Goals = slices.DeleteFunc(g.Goals, func(x Goal) bool { return x.ID == id && adds(x.Kind) })
	}
	for i := range s.Nodes {
		if s.Nodes[i].ReplacedBy == id {
			s.Nodes[i].ReplacedBy = raft.None
		}
	}
}

// CheckChange returns why the catalog would refuse an operator's changes, or nil.
func (s *State) CheckChange(changes []raft.MemberChange) error {
	trial := *s
	return trial.change(&Change{Changes: changes})
}

func (s *State) change(x *Change) error {
	next := s.clone()
	for i, n := range next.Nodes {
		next.Nodes[i].Unreachable = slices.Contains(x.Unreachable, n.ID)
	}
	for i, c := range x.Changes {
		if err := next.changeNode(c); err != nil {
			return &raft.ChangeError{Position: i, Change: c, Reason: err.Error()}
		}
	}
	if len(next.Voters()) == 0 {
		return raft.ErrNoVoterLeft
	}
	*s = *next
	return nil
}

func (s *State) changeNode(c raft.MemberChange) error {
	n := s.Node(c.ID)
	switch {
	case c.Priority > raft.MaxPriority:
		return errors.New("its priority is out of range")
	case checkAddress(c.Address) != nil:
		return checkAddress(c.Address)
	case adds(c.Kind):
		return s.addNode(c)
	case c.Kind == raft.RemoveMember:
		if n != nil {
			s.removeNode(n)
		}
	case s.role(c.ID) == Removed:
		return errors.New("it is not a member; add it first")
	case c.Kind == raft.PromoteMember:
		n.Role = Voter
		s.fix(n)
	case c.Kind == raft.DemoteMember:
		n.Role = Learner
		s.fix(n)
	case c.Kind == raft.SetAddress:
		n.Address = c.Address
	case c.Kind == raft.SetPriority:
		n.Priority = c.Priority
	case c.Kind != raft.SetDirectory || c.Directory != n.Directory:
		return errors.New("there is no such change")
	}
	s.setGoals(c)
	return nil
}

func (s *State) removeNode(n *Node) {
	n.Role = Removed
	n.Forgotten = false
	n.IfLost = n.IfLost && !s.Automatic() // Its record then counts as an operator's removal.
	s.cancelJoin(n.ID)
	s.releaseDropped(n.ID)
	for g := range s.running { // A successor can't take over a vote that is gone.
		if by := s.Node(n.ReplacedBy); by.Stays() && g.Members.IsVoter(n.ID) {
			change := addition(by)
			change.Promote = s.mayVote(g, by)
			s.setGoal(g, change)
		}
	}
}

func (s *State) addNode(c raft.MemberChange) error {
	switch {
	case c.Kind == raft.AddVoter && c.Promote, c.Replaces != raft.None && !c.Promote:
		return errors.New("only a learner that is to be promoted can replace another member; use AddLearner with Promote")
	case c.Replaces != raft.None && (s.Node(c.Replaces) == nil || c.Replaces == c.ID):
		return fmt.Errorf("it is to replace %q, which is not another member", c.Replaces)
	case c.Kind == raft.AddLearner && !c.Promote && s.anyRunning(func(g *Group) bool { return g.Members.IsVoter(c.ID) }):
		return errors.New("it is a voter; demote it instead")
	}
	if s.Node(c.ID) == nil {
		if err := cmp.Or(c.ID.Validate(), s.checkCapacity()); err != nil {
			return err
		}
		s.Nodes = append(s.Nodes, Node{ID: c.ID, Directory: c.Directory})
	}
	n := s.Node(c.ID)
	if n.Directory == [16]byte{} || (c.Directory != [16]byte{} && c.Directory != n.Directory) {
		return errors.New("its directory is unknown, or differs from the recorded one; choose a new id for it")
	}
	if n.Role == Removed {
		n.Priority = c.Priority
	}
	n.Address = cmp.Or(c.Address, n.Address)
	n.Enrolled = true
	n.ReplacedBy = raft.None
	n.welcome()
	n.Role = Learner
	if c.Kind == raft.AddVoter || c.Promote {
		n.Role = Voter
	}
	if c.Replaces == raft.None {
		s.fix(n)
	}
	if s.role(c.Replaces) != Removed {
		s.replace(c.Replaces, c.ID, false)
	}
	s.setGoals(raft.MemberChange{Kind: c.Kind, ID: c.ID, Promote: c.Promote, Force: c.Force})
	if c.Address != "" {
		s.setGoals(raft.MemberChange{Kind: raft.SetAddress, ID: c.ID, Address: c.Address})
	}
	return nil
}

// setGoals sets a goal in all groups. A node is not added to groups that are placed on other nodes.
func (s *State) setGoals(c raft.MemberChange) {
	for g := range s.running {
		// A node's role says nothing about its placed replicas then.
		if s.Automatic() && !g.Everywhere() && (adds(c.Kind) || c.Kind == raft.PromoteMember) {
			continue
		}
		if g.Everywhere() || !adds(c.Kind) || s.Places(g, c.ID) {
			s.setGoal(g, c)
		}
	}
}

// setGoal adds a goal, and removes those that it outdates.
func (s *State) setGoal(g *Group, c raft.MemberChange) {
	setsRole := func(kind raft.ChangeKind) bool {
		return adds(kind) || kind == raft.RemoveMember || kind == raft.PromoteMember || kind == raft.DemoteMember
	}
	g.Goals = slices.DeleteFunc(g.Goals, func(old Goal) bool {
		switch {
		case old.ID != c.ID:
			return false
		case c.Kind == raft.RemoveMember:
			// The policy's removal can be cancelled, and the member then still needs its new address or priority.
			return setsRole(old.Kind) || !s.Automatic()
		case setsRole(old.Kind) && setsRole(c.Kind):
			return adds(c.Kind) || !adds(old.Kind)
		}
		return old.Kind == c.Kind
	})
	g.Goals = append(g.Goals, Goal{s.Version, c})
}
