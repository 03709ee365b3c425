package controller

import (
	"cmp"
	"maps"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file chooses the nodes of a new group (docs/internals/adr/0018).

// placing has the groups that this node has placed, and the catalog may still lack. Any goroutine.
type placing struct {
	// mu is held only while nodes are chosen, so no call waits for another's write.
	mu     sync.Mutex
	byName map[string]placedGroup
}

type placedGroup struct {
	voters []raft.NodeID
	// until is the tick after which the write has probably failed. A call that tries again places its group anew.
	until uint64
}

// proposer returns what this node knows about the others. Any goroutine.
func (c *Loop) proposer() catalog.Proposer {
	return catalog.Proposer{Self: c.node.ID(), Reaches: c.node.Links.IsConnected, Space: c.node.Links.SpaceOf}
}

// place is [catalog.State.Place], and counts the groups of the calls that are under way. Any goroutine.
func (c *Loop) place(s *catalog.State, g model.NewGroup) (voters []raft.NodeID, fixed int, err error) {
	n := c.node
	x := &c.placing
	x.mu.Lock()
	defer x.mu.Unlock()
	if latest := c.State(); latest.Version > s.Version { // An earlier call may have taken its groups off the list.
		s = latest
	}
	now := n.CurrentTick()
	delete(x.byName, g.Name)
	count := cmp.Or(g.Replicas, len(g.Nodes))
	p := c.proposer()
	p.Pending = x.pending(s, now)
	voters, fixed, err = s.Place(g.Nodes, count, p)
	if err != nil || s.Named(g.Name) != nil { // A repeated request must learn that its group exists.
		return voters, fixed, err
	}
	if n.checkFilesToCreate(s, voters) != nil { // The other calls are no reason to fail.
		voters, fixed, err = s.Place(g.Nodes, count, c.proposer())
		if err = cmp.Or(err, n.checkFilesToCreate(s, voters)); err != nil {
			return nil, 0, err
		}
	}
	x.byName[g.Name] = placedGroup{voters: voters, until: now + config.QueryTimeouts*n.ElectionTicks()}
	return voters, fixed, nil
}

// pending forgets the groups that are recorded or overdue, and counts the others' replicas on each node. mu is held.
func (x *placing) pending(s *catalog.State, now uint64) map[raft.NodeID]int {
	for i := range s.Groups {
		delete(x.byName, s.Groups[i].Name)
	}
	maps.DeleteFunc(x.byName, func(_ string, g placedGroup) bool { return g.until < now })
	replicas := map[raft.NodeID]int{}
	for _, g := range x.byName {
		for _, id := range g.voters {
			replicas[id]++
		}
	}
	return replicas
}
