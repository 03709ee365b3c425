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

// lostMajorityAdvice ends an error that a missing majority may have caused.
const lostMajorityAdvice = `if the majority is lost for good, see docs/operations/recovery.md, "The majority is lost"`

// timelineState is the timeline of a running node. Any goroutine may read it.
type timelineState struct {
	// term is the timeline in the node file. It is written under identityMu.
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
func (n *Node) Timeline() Term { return n.timeline.current() }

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
func (n *Node) loadTimeline(id *Identity) {
	n.timeline.term.Store(uint64(id.Timeline))
	n.timeline.undecided.Store(id.Joined && id.Timeline == 0 && !n.isBound())
	if n.opts.Restore != nil && n.joined.Load() && !n.isBound() { // The peers are only seeds, and are not dialed.
		n.opts.Peers = slices.DeleteFunc(n.opts.Peers, func(other Peer) bool { return other.ID != n.opts.ID })
	}
	if id.Timeline != 0 && !id.Joined {
		n.timeline.formerPeers = slices.Clone(n.opts.Seeds)
		for _, p := range n.opts.Peers {
			if p.ID != n.opts.ID {
				n.timeline.formerPeers = append(n.timeline.formerPeers, p.Address)
			}
		}
		n.opts.Peers = slices.DeleteFunc(n.opts.Peers, func(p Peer) bool { return p.ID != n.opts.ID })
	}
}

// settleTimeline ties the node to the timeline that it has. It is called for each frame that arrives,
// and for each replica that has heard from a peer in an earlier run.
func (n *Node) settleTimeline() {
	if n.timeline.undecided.Load() {
		n.identityMu.Lock()
		defer n.identityMu.Unlock()
		n.timeline.undecided.Store(false)
	}
}

// isBlank reports whether the node may adopt any timeline. It can't tell before its groups are open.
// identityMu is held.
func (n *Node) isBlank() bool {
	return n.timeline.undecided.Load() && len(n.dataReplicas()) >= len(n.identity.Groups)
}

// Greet adds the node's current ID, timeline and process to its hello, and what it remembers of the peer.
func (v receiver) Greet(h *transport.Hello) {
	v.node.identityMu.Lock()
	defer v.node.identityMu.Unlock()
	h.Node, h.Newcomer = v.node.ID(), h.Newcomer && !v.node.joined.Load() // it may have been undecided
	h.Timeline, h.Blank = v.node.timeline.current(), v.node.isBlank()
	h.Adopted = h.Timeline != 0 && v.node.identity.Joined
	h.Process, h.PeerMark = v.node.boot, v.node.runs.markOf(h.To)
	v.node.greetCluster(h)
}

// admitTimeline refuses a node of another timeline, unless one of the two is blank and adopts the
// other's.
//
// This node is superseded only if it has called a current member, and found that member's own
// directory in a later timeline that the member began itself. Only Recover has that effect. A
// restored node has a new directory, and may be a trial, even under a member's name and address. So
// may a caller, or the node from which a new member adopted its timeline.
func (n *Node) admitTimeline(h transport.Hello, dialed bool) error {
	adopted, err := n.adoptTimeline(h)
	mine := n.timeline.current()
	switch {
	case adopted || err != nil || h.Blank || h.Timeline == mine:
		return err
	case h.Timeline > max(mine, n.clusterFile().IgnoredTimeline) && dialed && !h.Adopted &&
		n.admitted.Load() && n.isMemberDirectory(h):
		return n.supersede(h.Timeline)
	case h.Timeline > mine:
		return fmt.Errorf("node %[1]s is in %[2]s, and %[3]s is not; if %[1]s is a trial restore, stop it; "+
			"if it replaces this cluster, stop %[3]s, then %[4]s",
			h.Node, describeTimeline(h.Timeline), n.ID(), rejoinAdvice)
	}
	reason := transport.ErrOldTimeline
	if h.Protocol.Max < recoveryProtocol { // it would mistake this node's hello for a welcome
		reason = errors.New(reason.Error())
	}
	return fmt.Errorf("node %s is not in %s: %w; %s", h.Node, describeTimeline(mine), reason, rejoinAdvice)
}

// isMemberDirectory reports whether a hello comes from the directory that a current member is known by.
func (n *Node) isMemberDirectory(h transport.Hello) bool {
	n.identityMu.Lock()
	pin, pinned := n.identity.pinned(h.Node)
	n.identityMu.Unlock()
	return slices.ContainsFunc(n.replicas(), func(r *replica) bool {
		m, member := r.configuration.Load().Configuration.Member(h.Node)
		return member && (m.Directory == h.Directory || pinned && pin == UUID(h.Directory))
	})
}

// adoptTimeline durably sets a blank node's timeline to a peer's. The nodes that it has met so far
// belong to the lost cluster, and are forgotten.
func (n *Node) adoptTimeline(h transport.Hello) (adopted bool, err error) {
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	if h.Timeline == 0 || !n.isBlank() || n.isBound() && h.Timeline != n.clusterFile().Timeline {
		return false, nil
	}
	next := *n.identity
	next.Timeline, next.Pins = h.Timeline, nil
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		return false, fmt.Errorf("node %s could not record the cluster's timeline: %w", n.ID(), err)
	}
	n.identity = &next
	n.timeline.term.Store(uint64(h.Timeline))
	n.timeline.undecided.Store(false)
	n.disconnectOthers(transport.ErrOldTimeline)
	n.opts.Logger.Info("the cluster that this node joins was restored or recovered", "timeline", uint64(h.Timeline))
	return true, nil
}

// disconnectOthers forgets the nodes that an empty node has met so far.
func (n *Node) disconnectOthers(reason error) {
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
func (n *Node) supersede(by Term) error {
	reason := supersededError(n.opts.Dir, by)
	if !n.stopReplicas(reason) {
		return reason
	}
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	next := *n.identity
	next.SupersededBy = by
	n.identity = &next // a later write of the node file records it, if this one fails
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		n.opts.Logger.Error("could not record that this node is superseded; do not start it again", "err", err)
	}
	return reason
}

// stopReplicas stops all replicas, present and future. It returns false if they were stopped before.
func (n *Node) stopReplicas(reason error) bool {
	if !n.timeline.superseded.CompareAndSwap(nil, &reason) {
		return false
	}
	for _, r := range n.replicas() {
		r.fail(reason)
	}
	return true
}

// stopIfSuperseded stops a replica that was being opened when the node was superseded.
func (r *replica) stopIfSuperseded() {
	if err := r.node.timeline.superseded.Load(); err != nil {
		r.fail(*err)
	}
}

// checkJoinTimeline refuses the query of a node from another timeline.
func (n *Node) checkJoinTimeline(h transport.Hello) (joinRefusal, error) {
	mine := n.timeline.current()
	switch {
	case n.timeline.superseded.Load() != nil || h.Timeline > mine: // it must not veto the new cluster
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
		if all[i].ID.Term < r.node.timeline.current() {
			all[i].Configuration = raft.Configuration{}
		}
	}
	return all
}
