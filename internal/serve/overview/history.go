package overview

import (
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// errNoAddress means that a node can't be polled, because its client address is unknown.
var errNoAddress = errors.New("its client port is not known on this node")

// silentAfter is how long a node may fail to respond before it counts as silent.
const silentAfter = 2500 * time.Millisecond

// history holds the results of polling a cluster. Its owner guards it with a mutex.
type history struct {
	// askedAt is when the last round of polls ended.
	askedAt time.Time
	nodes   map[string]*nodeHistory
	groups  map[uint64]*groupHistory
	tables  []Table
	// entries, bytes and requests are the rates of the whole cluster.
	entries, bytes, requests series
}

// nodeHistory holds the results of polling a node.
type nodeHistory struct {
	member Member
	// heard is the time of its last peer message, if it is Linked.
	heard time.Time
	// status is the last answer, and answered when it came.
	status   model.NodeStatus
	answered time.Time
	// asked is set once a poll has finished. err is the error of the last one.
	asked bool
	err   error
	// unreachableSince is when an unreachable node was last heard from. It is zero while the node is
	// reachable.
	unreachableSince time.Time
	requests         counter
}

// groupHistory has the rates of a group.
type groupHistory struct{ entries, bytes counter }

func newHistory() history {
	return history{nodes: map[string]*nodeHistory{}, groups: map[uint64]*groupHistory{}}
}

// expire marks the results from before a pause as outdated. Each node's state is unknown until its next poll.
func (h *history) expire() {
	h.askedAt = time.Time{}
	h.tables = nil
	for _, n := range h.nodes {
		n.asked = false
		n.err = nil
		n.status.Groups = []model.GroupStatus{} // They would pass for the node's last state if it has stopped since.
		n.unreachableSince = time.Time{}
	}
}

// setMembers updates the list of the cluster's nodes.
func (h *history) setMembers(members []Member, now time.Time) {
	present := map[string]bool{}
	for _, m := range members {
		present[m.ID] = true
		n := h.nodes[m.ID]
		if n == nil {
			n = &nodeHistory{}
			h.nodes[m.ID] = n
		}
		n.member, n.heard = m, now.Add(-m.Silent)
	}
	maps.DeleteFunc(h.nodes, func(id string, _ *nodeHistory) bool { return !present[id] })
}

// noteAnswer records a node's status, or the error of the poll.
func (h *history) noteAnswer(id string, s model.NodeStatus, err error, now time.Time) {
	n := h.nodes[id]
	if n == nil {
		return // it has left meanwhile
	}
	if err == nil {
		n.status, n.answered = s, now
		n.requests.note(now, s.Requests)
	}
	if err != errPaused {
		n.asked, n.err = true, err
	}
	switch {
	case n.up(now) || n.running() || !n.asked:
		n.unreachableSince = time.Time{}
	case n.unreachableSince.IsZero():
		n.unreachableSince = n.answered
		if n.member.Linked && n.heard.After(n.answered) {
			n.unreachableSince = n.heard
		}
	}
}

// up reports whether the node's status is current.
func (n *nodeHistory) up(now time.Time) bool {
	switch {
	case !n.asked, n.fellSilent(now):
		return false
	case n.err == errNoResponse:
		return now.Sub(n.answered) < silentAfter
	}
	return n.err == nil
}

// fellSilent reports whether the node's peer messages and its answers have stopped together. Its last answer would
// make it look like a running node behind a partition.
func (n *nodeHistory) fellSilent(now time.Time) bool {
	const slack = interval / 4
	overdue := now.Sub(n.answered) > interval+slack
	return overdue && n.member.Linked && n.member.Silent > slack && n.answered.Sub(n.heard) < slack
}

// running reports whether the node shows signs of life, even if its status is unavailable.
func (n *nodeHistory) running() bool { return n.member.heard() || n.denied() }

// denied reports whether the node has answered the last poll by asking for a user.
func (n *nodeHistory) denied() bool {
	e, ok := errors.AsType[*rpc.Error](n.err)
	return ok && e.Code == rpc.CodeDenied
}

func (n *nodeHistory) state(now time.Time) string {
	switch {
	case n.up(now) && isReady(&n.status):
		return StateReady
	case n.up(now):
		return StateUnready
	case !n.asked || n.running():
		return StateUnknown
	}
	return StateAway
}

// noteRates adds a sample to the rates, after all polls of a round have finished or failed.
func (h *history) noteRates(now time.Time) {
	h.askedAt = now
	type end struct{ commit, position uint64 }
	ends, requests := map[uint64]end{}, 0.0
	for _, n := range h.nodes {
		if !n.up(now) {
			continue
		}
		requests += n.requests.now(now)
		for i := range n.status.Groups {
			g := &n.status.Groups[i]
			e := ends[g.ID]
			ends[g.ID] = end{max(e.commit, g.Commit), max(e.position, g.Position)}
		}
	}
	entries, bytes := 0.0, 0.0
	for id, e := range ends {
		g := h.groups[id]
		if g == nil {
			g = &groupHistory{}
			h.groups[id] = g
		}
		g.entries.note(now, e.commit)
		g.bytes.note(now, e.position)
		entries += g.entries.last()
		bytes += g.bytes.last()
	}
	maps.DeleteFunc(h.groups, func(id uint64, _ *groupHistory) bool { _, ok := ends[id]; return !ok })
	h.entries.add(now, entries)
	h.bytes.add(now, bytes)
	h.requests.add(now, requests)
}

// reasonFor returns why a node can't be polled, without the address, which is shown beside it.
func reasonFor(err error) string {
	if failed := (*net.OpError)(nil); errors.As(err, &failed) {
		err = failed.Err
		if cause := errors.Unwrap(err); cause != nil {
			err = cause // without the name of the system call
		}
	}
	return err.Error()
}

// cluster returns the current state of the cluster.
func (h *history) cluster(opts *Options, now time.Time) *Cluster {
	c := &Cluster{Cluster: opts.Cluster, Node: opts.Node, Time: h.askedAt, Nodes: []Node{}, Tables: h.tables,
		EntriesPerSecond: h.entries.now(now), BytesPerSecond: h.bytes.now(now), RequestsPerSecond: h.requests.now(now),
		entries: slices.Clone(h.entries), bytes: slices.Clone(h.bytes), requests: slices.Clone(h.requests)}
	if c.Time.IsZero() {
		c.Time = now
	}
	stale := now.Sub(c.Time) > maxGap // This node is shutting down or has stalled.
	if stale {
		c.Tables = nil
	}
	for _, id := range slices.Sorted(maps.Keys(h.nodes)) {
		n := h.nodes[id]
		out := Node{ID: id, State: n.state(now), AwaySince: n.unreachableSince, Answered: n.answered, Status: n.status,
			RequestsPerSecond: n.requests.now(now), requests: slices.Clone(n.requests.series)}
		if n.err != nil && !n.up(now) {
			out.Error = reasonFor(n.err)
			out.denied = n.denied()
		}
		if stale {
			out.State = StateUnknown
			out.Error = ""
		}
		if n.answered.IsZero() {
			out.Status = model.NodeStatus{
				ID: id, Client: n.member.Client, Peer: n.member.Peer, Admin: n.member.Admin,
				Groups: []model.GroupStatus{},
			}
		}
		out.groups = make(map[uint64]*model.GroupStatus, len(out.Status.Groups))
		for i := range out.Status.Groups {
			out.groups[out.Status.Groups[i].ID] = &out.Status.Groups[i]
		}
		c.Nodes = append(c.Nodes, out)
	}
	c.addGroups()
	for i := range c.Groups {
		g := &c.Groups[i]
		if rates := h.groups[g.ID]; rates != nil {
			g.EntriesPerSecond, g.BytesPerSecond, g.entries = rates.entries.now(now),
				rates.bytes.now(now), slices.Clone(rates.entries.series)
		}
	}
	c.addReplicas()
	c.addProblems()
	return c
}
