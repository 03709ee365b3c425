package catalog

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file finds the groups that a leaving node must not leave behind (docs/internals/adr/0018).

// Dependent is a group that has no majority without the nodes that are stopping.
type Dependent struct {
	ID   raft.GroupID
	Name string
	// Voters are its voters, and Takers the nodes that stay and can get one of its votes now.
	Voters, Takers []raft.NodeID
}

// Dependents returns the dependent groups that need a leaving node, for their own majority or for that of the
// catalog. A placed group in needy has said that it can't do without the node, whatever the catalog shows.
func (s *State) Dependents(v View, needy []raft.GroupID) (found []Dependent) {
	self := s.Node(v.Self)
	if !s.Automatic() || self == nil {
		return nil
	}
	stays := func(id raft.NodeID) bool {
		// The catalog orders the announcements. Until this node has seen its own, it may miss those of the others.
		knowsOthers := self.Leaving || !self.Stays()
		return knowsOthers && id != v.Self && s.Remains(id) && v.Reaches(id)
	}
	takers := slices.DeleteFunc(s.takers(v), func(n *Node) bool { return n.ID == v.Self })
	add := func(id raft.GroupID, name string, members raft.Configuration) {
		d := Dependent{ID: id, Name: name, Voters: members.Voters()}
		canMove := hasMajority(members, v.Reaches) && hasMajority(v.Own, v.Reaches)
		for _, n := range takers {
			if canMove && !members.IsVoter(n.ID) {
				d.Takers = append(d.Takers, n.ID)
			}
		}
		found = append(found, d)
	}
	// No vote moves without the catalog, so a node that it needs also stays for the groups of other nodes.
	keepsCatalog := v.Own.IsVoter(v.Self) && !hasMajority(v.Own, stays)
	for g := range s.running {
		if !g.isPlaced() && !v.shares(g) {
			continue
		}
		votes := g.Members.IsVoter(v.Self)
		if !votes && !keepsCatalog {
			continue
		}
		if !hasMajority(g.Members, stays) || (votes && slices.Contains(needy, g.ID)) {
			add(g.ID, g.Name, g.Members)
		}
	}
	if keepsCatalog {
		add(GroupID, "(the catalog)", v.Own)
	}
	return found
}

// Remains reports whether a node is a member that has not said that it stops. It may have crashed.
func (s *State) Remains(id raft.NodeID) bool { return s.Node(id).Stays() && !s.Node(id).Leaving }

// VotesToMove returns the number of votes that the nodes which stop have in all groups.
func (s *State) VotesToMove() (count int) {
	for g := range s.running {
		for _, m := range g.Members.Members {
			count += oneIf(m.Voter && !s.Remains(m.ID))
		}
	}
	return count
}

// CopyPatience is how long a leaving node waits for copies that make no progress. It outlasts a transfer that
// times out and begins again, and a restart of the target.
const CopyPatience = time.Minute

// lastSignalPatience is how long it waits once nothing is left to copy. If a whole cluster is stopping, the nodes that
// seem to stay get their signals in that time.
const lastSignalPatience = 3 * time.Second

// CopyWait is the error of a leaving node without which some groups would lose their majority, although other nodes
// are to take over.
type CopyWait struct {
	// Groups has the names of those groups.
	Groups []string
	// Progress describes the latest progress of any copy, and Idle is the time since.
	Progress string
	Idle     time.Duration
	// TooFew is set if the nodes that stay have their copies, and are no majority.
	TooFew bool
}

// Stalled reports whether the node should give up.
func (w *CopyWait) Stalled() bool {
	return w.Idle >= CopyPatience || (w.TooFew && w.Idle >= lastSignalPatience)
}

func (w *CopyWait) Error() string {
	return fmt.Sprintf("node: leaving: waiting for the groups %q to be copied to the nodes that stay", w.Groups)
}
