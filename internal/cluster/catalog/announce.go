package catalog

import (
	"fmt"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// MaxVoters limits State.Target.
	MaxVoters = 9
	// MaxZoneBytes limits the name of a zone.
	MaxZoneBytes = 64
)

// Announcement is what a node says about itself.
type Announcement struct {
	// Voters and Zone are the node's settings.
	Voters uint8
	Zone   string
	// Leaving is set from when the node begins to stop until it has started again.
	Leaving bool
	// Able is set if the node's replicas have caught up and can store entries, so that it could take a vote.
	Able bool
	// Starting has two meanings, so read it through isStarting and restartsInPlace.
	Starting bool
}

// isStarting reports whether the node has started, and is not ready yet.
func (a *Announcement) isStarting() bool { return a.Starting && !a.Leaving }

// restartsInPlace reports whether the node stops, and expects to start again with its disk.
func (a *Announcement) restartsInPlace() bool { return a.Starting && a.Leaving }

// Announce replaces a node's Announcement.
type Announce struct {
	Node raft.NodeID
	Announcement
}

// CheckZone returns why a zone's name is invalid, or nil.
func CheckZone(zone string) error {
	if len(zone) > MaxZoneBytes || !utf8.ValidString(zone) || slices.ContainsFunc([]rune(zone), unicode.IsControl) {
		return fmt.Errorf("expected at most %d bytes of UTF-8 without control characters, found %.100q", MaxZoneBytes, zone)
	}
	return nil
}

// Automatic reports whether the cluster chooses its voters (docs/internals/adr/0018).
func (s *State) Automatic() bool { return s.Target > 0 }

func (s *State) announce(a *Announce) {
	n := s.Node(a.Node)
	if n == nil || n.Role == Removed {
		return
	}
	s.extend()
	n.Announced = true
	n.Announcement = a.Announcement
	if s.Automatic() || a.Voters == 0 {
		return
	}
	// One node's setting, which may be a mistake, takes no vote away. That waits until all nodes agree.
	s.Target = max(a.Voters, uint8(len(s.Voters())))
	for x := range s.staying {
		if x.Role == Voter { // It may have been promoted group by group.
			x.Fixed = Removed
		}
	}
}

// extend switches to format 2. The learners that operators have added or demoted so far must stay learners.
func (s *State) extend() {
	if s.Extended {
		return
	}
	s.Extended = true
	for n := range s.staying {
		// The other learners are imported from groups, as after a recovery, and may have been spares.
		if n.Role == Learner && n.Enrolled {
			n.Fixed = Learner
		}
	}
}

// updateTarget adopts the setting on which the nodes agree. Until they do, the target stays, so that the old and
// the new nodes of a rollout don't fight.
func (s *State) updateTarget() {
	var settings []uint8
	wanted := false
	for n := range s.staying {
		wanted = wanted || n.Voters > 0
		if n.Absent {
			continue
		}
		if !n.Announced {
			return
		}
		settings = append(settings, n.Voters)
	}
	if len(slices.Compact(settings)) != 1 {
		return
	}
	// An absent node may be the first one of a rollout that turns the policy on.
	if settings[0] == 0 && wanted {
		return
	}
	s.Target = settings[0]
	if s.Automatic() {
		return
	}
	for n := range s.staying {
		n.Absent = false
	}
}

// staying yields the nodes that are neither removed nor being replaced, in the order of joining.
func (s *State) staying(yield func(*Node) bool) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Stays() && !yield(n) {
			return
		}
	}
}
