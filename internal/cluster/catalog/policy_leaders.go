package catalog

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file is the part of the policy that spreads leaders (docs/internals/adr/0018). Every node runs it, and nothing
// records the result. So keep the plan stable: two releases with different plans could pass a group back and forth.

// contender is a node that can lead groups.
type contender struct {
	id   raft.NodeID
	hash uint64
	// load is the number of groups that it is planned to lead.
	load int
}

// contest is a group with the voters that can lead it.
type contest struct {
	group      raft.GroupID
	contenders []*contender
	leader     *contender
}

// mayLead reports whether the policy can choose a node as the leader of a group, which may be nil.
func (s *State) mayLead(g *Group, id raft.NodeID) bool {
	n := s.Node(id)
	if g == nil || !n.Stays() || n.isAway() || n.isStarting() || !n.Able {
		return false
	}
	return g.Members.IsVoter(id) && g.departure(id) == nil
}

// Leaders returns the node that should lead each group. It omits the declared groups, those with priorities, and
// those that no node can lead. It is a pure function.
func (s *State) Leaders() map[raft.GroupID]raft.NodeID {
	if !s.Automatic() {
		return nil
	}
	contests, contenders := s.contests()
	for relieve(contests, contenders) {
	}
	leaders := make(map[raft.GroupID]raft.NodeID, len(contests))
	for _, c := range contests {
		leaders[c.group] = c.leader.id
	}
	return leaders
}

// contests chooses each group's leader by rendezvous hashing, so a node or group that comes or goes changes few others.
func (s *State) contests() (contests []contest, contenders map[raft.NodeID]*contender) {
	contenders = map[raft.NodeID]*contender{}
	hasPriority := func(m raft.Member) bool { return m.Priority > 0 }
	for g := range s.running {
		if !g.CreatedAtRunTime() || slices.ContainsFunc(g.Members.Members, hasPriority) {
			continue
		}
		c := contest{group: g.ID}
		for _, m := range g.Members.Members {
			if !s.mayLead(g, m.ID) {
				continue
			}
			if contenders[m.ID] == nil {
				h := fnv.New64a()
				_, _ = h.Write([]byte(m.ID))
				contenders[m.ID] = &contender{id: m.ID, hash: h.Sum64()}
			}
			c.contenders = append(c.contenders, contenders[m.ID])
		}
		if len(c.contenders) == 0 {
			continue
		}
		score := func(x *contender) uint64 { return rand.NewPCG(x.hash, uint64(g.ID)).Uint64() }
		c.leader = slices.MaxFunc(c.contenders, func(a, b *contender) int { return cmp.Compare(score(a), score(b)) })
		c.leader.load++
		contests = append(contests, c)
	}
	return contests, contenders
}

// relieve changes the one leader that evens out the load most, and reports whether there was any.
func relieve(contests []contest, contenders map[raft.NodeID]*contender) bool {
	least, most := len(contests), 0
	for _, x := range contenders {
		least = min(least, x.load)
		most = max(most, x.load)
	}
	var best *contest
	var to *contender
	gap := 1 // Across a gap of one, a change would only swap the two loads.
	for i := 0; i < len(contests) && gap < most-least; i++ {
		c := &contests[i]
		for _, x := range c.contenders {
			if c.leader.load-x.load > gap {
				gap = c.leader.load - x.load
				best = c
				to = x
			}
		}
	}
	if best == nil {
		return false
	}
	best.leader.load--
	best.leader = to
	to.load++
	return true
}

// SameNodesAndGroups reports whether two states have the same running nodes and the same groups.
func (s *State) SameNodesAndGroups(other *State) bool {
	nodes, groups := s.present()
	otherNodes, otherGroups := other.present()
	return slices.Equal(nodes, otherNodes) && slices.Equal(groups, otherGroups)
}

func (s *State) present() (nodes []raft.NodeID, groups []raft.GroupID) {
	for n := range s.staying {
		if !n.isAway() {
			nodes = append(nodes, n.ID)
		}
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.Dropped {
			groups = append(groups, g.ID)
		}
	}
	return nodes, groups
}
