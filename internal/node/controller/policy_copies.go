package controller

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file keeps a leaving node running while groups depend on it and are being copied (docs/internals/adr/0018).

// reliesAfterTimeouts is after how many ElectionTimeouts a leaving node relies on the takers of a group. When a whole
// cluster stops, they look like takers for a moment, and their announcements may never arrive.
const reliesAfterTimeouts = 2

// copyWatch is what a leaving node remembers of the copies that it waits for. Any goroutine.
type copyWatch struct {
	mu sync.Mutex
	// began is the catalog when the node began to leave.
	began *catalog.State
	// needy are the placed groups whose leaders have not confirmed that they can do without this node.
	needy []raft.GroupID
	// awaited has the groups that have had takers ever since they became dependent.
	awaited map[raft.GroupID]awaitedCopy
	marks   replica.CopyMarks
	// votesToMove is the last result of catalog.State.VotesToMove.
	votesToMove int
	// progress describes the latest progress, and progressAt is its time, or the beginning of the wait.
	progress   string
	progressAt raft.Monotonic
}

type awaitedCopy struct {
	since  raft.Monotonic
	takers []raft.NodeID
}

// withLostTakers adds the earlier takers that have crashed or are cut off. Such a taker ends no wait, or the node
// would report success without a copy.
func (x awaitedCopy) withLostTakers(s *catalog.State, d catalog.Dependent) []raft.NodeID {
	takers := d.Takers
	for _, id := range x.takers {
		if !s.Remains(id) || !s.Node(id).Announced {
			continue // A node that closes before its first announcement can't say that it leaves.
		}
		if !slices.Contains(d.Voters, id) && !slices.Contains(takers, id) {
			takers = append(takers, id)
		}
	}
	return takers
}

// isPartlyTakenOver reports whether a node that stays has got a vote in a placed group since this one began to leave.
// That tells a replacement by too few nodes from a cluster that stops node by node.
func (w *copyWatch) isPartlyTakenOver(s *catalog.State, d catalog.Dependent, reaches func(raft.NodeID) bool) bool {
	before := w.began.Placed(d.ID)
	return before != nil && slices.ContainsFunc(d.Voters, func(id raft.NodeID) bool {
		return !before.Members.IsVoter(id) && s.Remains(id) && reaches(id)
	})
}

// awaitedCopies returns the copies that a leaving node must wait for, or nil. Any goroutine.
func (c *Loop) awaitedCopies(own *replica.Replica) *catalog.CopyWait {
	n := c.node
	w := &c.policy.copies
	w.mu.Lock()
	defer w.mu.Unlock()
	s := c.localState()
	w.began = cmp.Or(w.began, s)
	now := n.Opts.Clock.Monotonic()
	self := s.Node(n.ID())
	announced := !self.Stays() || self.Leaving
	var names []string
	awaited := map[raft.GroupID]awaitedCopy{}
	for _, d := range s.Dependents(c.localView(own, c.node.Links.Reaches), w.needy) {
		x, known := w.awaited[d.ID]
		if !known {
			x.since = now
		}
		if !c.followsHandover(own) {
			d.Takers = nil
		}
		if now.Sub(x.since) >= reliesAfterTimeouts*n.Opts.ElectionTimeout {
			d.Takers = x.withLostTakers(s, d)
		}
		switch {
		case len(d.Takers) > 0:
			names = append(names, d.Name)
			awaited[d.ID] = awaitedCopy{since: x.since, takers: d.Takers}
		case announced && w.isPartlyTakenOver(s, d, c.node.Links.Reaches):
			names = append(names, d.Name)
		}
	}
	if announced {
		w.awaited = awaited
	}
	votes := s.VotesToMove()
	if names == nil || w.progressAt == 0 {
		w.progressAt = now
	} else if votes < w.votesToMove { // Small groups move too quickly for a report.
		w.progress = fmt.Sprintf("%d votes are left to move", votes)
		w.progressAt = now
	}
	w.votesToMove = votes
	if names == nil {
		return nil
	}
	return &catalog.CopyWait{
		Groups: names, Progress: cmp.Or(w.progress, "none yet"), Idle: now.Sub(w.progressAt), TooFew: len(awaited) == 0,
	}
}

// NoteCopy takes in a leader's report. Every copy in the cluster counts, because they queue for the same nodes.
// Any goroutine.
func (c *Loop) NoteCopy(report replica.CopyReport) {
	if !c.node.Self.Leaving.Load() {
		return
	}
	w := &c.policy.copies
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.marks.Advance(report) {
		return
	}
	name := fmt.Sprint(report.Group)
	for _, g := range c.localState().Groups {
		if g.ID == report.Group && !g.Dropped {
			name = g.Name
		}
	}
	w.progress = fmt.Sprintf("group %q: %v", name, report)
	w.progressAt = c.node.Opts.Clock.Monotonic()
}

// LeavingNodes returns the connected nodes that may be waiting for copies, including this one. Any goroutine.
func (c *Loop) LeavingNodes() (ids []raft.NodeID) {
	s := c.localState()
	for i := range s.Nodes {
		if x := &s.Nodes[i]; s.Automatic() && (x.Leaving || !x.Stays()) && c.node.Links.IsConnected(x.ID) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}
