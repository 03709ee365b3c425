package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Restore and Recover begin a new timeline: a cluster that continues a prefix of a lost cluster's
// logs. A timeline is named by its first term, which is above all terms of the lost cluster. A
// cluster that was never restored or recovered has timeline 0. Nodes of different timelines refuse
// each other (docs/internals/adr/0012).

// ErrSuperseded means that [Recover] was run on another member's directory, and has created a new
// cluster that excludes this node. This node has stopped, and Open refuses its directory until
// [Reinstate] is called. The directory's data is kept, and can still be an input to Recover.
var ErrSuperseded = errors.New("node: the cluster was recovered without this node")

// rejoinAdvice says what to do with a node of an earlier timeline.
const rejoinAdvice = "start it with an empty directory and let it join the new cluster through --seeds " +
	`(docs/operations/recovery.md, "The majority is lost")`

// noQuorumManual ends an error that a missing majority may have caused, if it can't tell for how long.
const noQuorumManual = "if that lasts, see no_quorum in docs/operations/troubleshooting.md"

// lostMajorityAdvice ends an error that a missing majority may have caused. It is a last resort; see
// fault.WithoutLastResort.
const lostMajorityAdvice = "if the majority is lost for good, a surviving voter or spare can recover it: " +
	`see docs/operations/recovery.md, "The majority is lost"`

// timelineState is the timeline of a running node. Any goroutine may read it.
type timelineState struct {
	// term is the timeline in the node file. It is written under nodeIdentity.mu.
	term atomic.Uint64
	// undecided: the node joins, and has received nothing from any cluster yet.
	undecided atomic.Bool
	// superseded is why the node has stopped, or nil.
	superseded atomic.Pointer[error]
	// formerPeers are the addresses in the settings of the node that began the timeline. Open fixes them.
	formerPeers []string
}

func (t *timelineState) current() Term { return Term(t.term.Load()) }

// Timeline returns the Raft term in which the cluster began after its latest [Restore] or
// [Recover]. It returns 0 if the cluster was never restored or recovered. A node that joins learns
// that term from its peers.
func (n *Node) Timeline() Term { return n.identity.timeline.current() }

// describeTimeline names a timeline in messages.
func describeTimeline(t Term) string {
	if t == 0 {
		return "the original timeline"
	}
	return fmt.Sprintf("timeline %d of %s", t, time.UnixMicro(int64(t)).UTC().Format(time.RFC3339))
}

func supersededError(dir string, by Term) error {
	return fmt.Errorf("%w: %s is superseded by %s, and serves nothing any more; %s; "+
		"if the recovery was a trial, run ledgerkv reinstate",
		ErrSuperseded, dir, describeTimeline(by), rejoinAdvice)
}

// checkUsable refuses a directory that must not serve.
func (id *Identity) checkUsable(dir string) error {
	switch {
	case id.restoring && !id.Joined: // otherwise see discardLoaded
		return datadir.InterruptedRestore(dir)
	case id.recoveringFrom != 0:
		return fmt.Errorf("node: the recovery of %s was interrupted; run it again (ledgerkv recover)", dir)
	case id.SupersededBy != 0:
		return supersededError(dir, id.SupersededBy)
	}
	return nil
}

// loadTimeline takes the timeline from the node file. The node that began a timeline is its only
// initial member, whatever Options.Peers still lists.
func (ni *nodeIdentity) loadTimeline(id *Identity) {
	n := ni.node
	ni.timeline.term.Store(uint64(id.Timeline))
	ni.timeline.undecided.Store(id.Joined && id.Timeline == 0 && !ni.isBound())
	if n.opts.Restore != nil && ni.joined() && !ni.isBound() { // The peers are only seeds, and are not dialed.
		n.opts.Peers = slices.DeleteFunc(n.opts.Peers, func(other Peer) bool { return other.ID != n.opts.ID })
	}
	if id.Timeline != 0 && !id.Joined {
		ni.timeline.formerPeers = slices.Clone(n.opts.Seeds)
		for _, p := range n.opts.Peers {
			if p.ID != n.opts.ID {
				ni.timeline.formerPeers = append(ni.timeline.formerPeers, p.Address)
			}
		}
		n.opts.Peers = slices.DeleteFunc(n.opts.Peers, func(p Peer) bool { return p.ID != n.opts.ID })
	}
}

// settleTimeline ties the node to the timeline that it has. It is called for each frame that arrives,
// and for each replica that has heard from a peer in an earlier run.
func (ni *nodeIdentity) settleTimeline() {
	if ni.timeline.undecided.Load() {
		ni.mu.Lock()
		defer ni.mu.Unlock()
		ni.timeline.undecided.Store(false)
	}
}

// isBlank reports whether the node may adopt any timeline. It can't tell before its groups are open.
// ni.mu is held.
func (ni *nodeIdentity) isBlank() bool {
	return ni.timeline.undecided.Load() && len(ni.node.dataReplicas()) >= len(ni.stored.Groups)
}

// Greet adds the node's current ID, timeline and process to its hello, and what it remembers of the peer.
func (v receiver) Greet(h *transport.Hello) { v.node.identity.greet(h) }

func (ni *nodeIdentity) greet(h *transport.Hello) {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	h.Node = n.ID()
	h.Newcomer = h.Newcomer && !ni.joined() // it may have been undecided
	h.Timeline = ni.timeline.current()
	h.Blank = ni.isBlank()
	h.Adopted = h.Timeline != 0 && ni.stored.Joined
	h.Process = n.boot
	h.PeerMark = n.runs.markOf(h.To)
	ni.greetCluster(h)
}

// admitTimeline refuses a node of another timeline, unless one of the two is blank and adopts the
// other's.
//
// This node is superseded only if it has called a current member, and found that member's own
// directory in a later timeline that the member began itself. Only Recover has that effect. A
// restored node has a new directory, and may be a trial, even under a member's name and address. So
// may a caller, or the node from which a new member adopted its timeline.
func (ni *nodeIdentity) admitTimeline(h transport.Hello, dialed bool) error {
	adopted, err := ni.adoptTimeline(h)
	mine := ni.timeline.current()
	later := h.Timeline > max(mine, ni.clusterFile().IgnoredTimeline) // Reinstate has overruled those up to there.
	// A caller, or the source of an adopted timeline, may be a trial.
	firstHand := dialed && !h.Adopted
	switch {
	case adopted || err != nil || h.Blank || h.Timeline == mine:
		return err
	case later && firstHand && ni.admitted() && ni.isMemberDirectory(h):
		return ni.supersede(h.Timeline)
	case h.Timeline > mine:
		return fmt.Errorf("node %[1]s is in %[2]s, and %[3]s is not; if %[1]s is a trial restore, stop it; "+
			"if it replaces this cluster, stop %[3]s, then %[4]s",
			h.Node, describeTimeline(h.Timeline), ni.node.ID(), rejoinAdvice)
	}
	return fmt.Errorf("node %s is not in %s: %w; %s",
		h.Node, describeTimeline(mine), transport.ErrOldTimeline, rejoinAdvice)
}

// isMemberDirectory reports whether a hello comes from the directory that a current member is known by.
func (ni *nodeIdentity) isMemberDirectory(h transport.Hello) bool {
	ni.mu.Lock()
	pin, pinned := ni.stored.pinned(h.Node)
	ni.mu.Unlock()
	return slices.ContainsFunc(ni.node.replicas(), func(r *replica) bool {
		m, member := r.configuration.Load().Configuration.Member(h.Node)
		return member && (m.Directory == h.Directory || (pinned && pin == UUID(h.Directory)))
	})
}

// adoptTimeline durably sets a blank node's timeline to a peer's. The nodes that it has met so far
// belong to the lost cluster, and are forgotten.
func (ni *nodeIdentity) adoptTimeline(h transport.Hello) (adopted bool, err error) {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	if h.Timeline == 0 || !ni.isBlank() || (ni.isBound() && h.Timeline != ni.clusterFile().Timeline) {
		return false, nil
	}
	next := *ni.stored
	next.Timeline, next.Pins = h.Timeline, nil
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		return false, fmt.Errorf("node %s could not record the cluster's timeline: %w", n.ID(), err)
	}
	ni.stored = &next
	ni.timeline.term.Store(uint64(h.Timeline))
	ni.timeline.undecided.Store(false)
	ni.disconnectOthers(transport.ErrOldTimeline)
	n.opts.Logger.Info("the cluster that this node joins was restored or recovered", "timeline", uint64(h.Timeline))
	return true, nil
}

// disconnectOthers forgets the nodes that an empty node has met so far.
func (ni *nodeIdentity) disconnectOthers(reason error) {
	n := ni.node
	for _, id := range n.knownNodes.forgetOthers(n.ID()) {
		for _, class := range transport.Classes {
			n.transport.Disconnect(id, class, reason)
		}
	}
}

// forgetOthers forgets all nodes but this one, and returns them in order.
func (m *knownNodes) forgetOthers(self NodeID) []NodeID {
	m.mu.Lock()
	defer m.mu.Unlock()
	own := m.nodes[self]
	delete(m.nodes, self)
	others := slices.Sorted(maps.Keys(m.nodes))
	m.nodes = map[NodeID]knownNode{self: own}
	return others
}

// supersede stops every replica, and keeps the directory from being opened again. Otherwise the old
// members could form a majority of their own. It returns the reason.
func (ni *nodeIdentity) supersede(by Term) error {
	n := ni.node
	reason := supersededError(n.opts.Dir, by)
	if !ni.stopReplicas(reason) {
		return reason
	}
	ni.mu.Lock()
	defer ni.mu.Unlock()
	next := *ni.stored
	next.SupersededBy = by
	ni.stored = &next // a later write of the node file records it, if this one fails
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		n.opts.Logger.Error("could not record that this node is superseded; do not start it again", "err", err)
	}
	return reason
}

// stopReplicas stops all replicas, present and future. It returns false if they were stopped before.
func (ni *nodeIdentity) stopReplicas(reason error) bool {
	if !ni.timeline.superseded.CompareAndSwap(nil, &reason) {
		return false
	}
	for _, r := range ni.node.replicas() {
		r.fail(reason)
	}
	return true
}

// stopIfSuperseded stops a replica that was being opened when the node was superseded.
func (r *replica) stopIfSuperseded() {
	if err := r.node.identity.timeline.superseded.Load(); err != nil {
		r.fail(*err)
	}
}

// checkJoinTimeline refuses the query of a node from another timeline.
func (js *joinState) checkJoinTimeline(h transport.Hello) (joinRefusal, error) {
	n := js.node
	mine := n.identity.timeline.current()
	switch {
	case n.identity.timeline.superseded.Load() != nil || h.Timeline > mine: // it must not veto the new cluster
		return refusedForNow, fmt.Errorf("%s belongs to an earlier timeline", n.ID())
	case h.Timeline < mine && !h.Blank:
		return refusedNameTaken, fmt.Errorf("node %s is not in %s; %s", h.Node, describeTimeline(mine), rejoinAdvice)
	}
	return "", nil
}

// timelineConfigurations returns the configurations in the log. Those of earlier timelines have no
// members.
func (r *replica) timelineConfigurations() []raft.ConfigurationEntry {
	all := r.ledger.Configurations()
	if r.life.loading.Load() { // The timeline has not begun yet.
		return make([]raft.ConfigurationEntry, 1)
	}
	for i := range all {
		if all[i].ID.Term < r.node.identity.timeline.current() {
			all[i].Configuration = raft.Configuration{}
		}
	}
	return all
}
