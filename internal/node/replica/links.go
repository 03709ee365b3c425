package replica

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/internal/node/roster"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// send queues messages to their peers. Any goroutine.
func (n *Runtime) send(r *Replica, messages []raft.Message) {
	for i := range messages {
		m := &messages[i]
		if m.Type == raft.MsgSnapshot {
			n.snapshots.offer(r, m.To, m.Term)
			continue
		}
		if (m.Type == raft.MsgStateQuery && !n.Links.CanQueryState(m.To)) || n.authority.Abstains(m) {
			continue
		}
		if m.Type == raft.MsgStateResp {
			r.addVoterAddresses(m)
		}
		n.Links.SendMessage(&r.source, m)
	}
}

// takesPart reports whether the replica still exchanges messages with the current members. It
// stops once it knows that this node is not a member.
func (r *Replica) takesPart(c *raft.ConfigurationEntry) bool {
	if r.status.removed.Load() {
		return false
	}
	_, isMember := c.Configuration.Member(r.Node.ID())
	return isMember || c.ID.Index > raft.Index(r.progress.commit.Load())
}

// noteDelivery tells a leader's core if a peer has received more bytes since its previous answer to a heartbeat.
func (d *driver) noteDelivery(peer raft.NodeID) {
	if !d.leading || raft.Index(d.progress.commit.Load()) >= d.ledger.Last().Index {
		clear(d.delivered) // An old count would make bytes look recent that arrived long ago.
		return
	}
	count := d.r.Node.Links.Delivered(peer)
	if before, known := d.delivered[peer]; known && count != before {
		d.core.Receiving(peer)
	}
	if d.delivered == nil {
		d.delivered = map[raft.NodeID]uint64{}
	}
	d.delivered[peer] = count
}

// Arriving reports whether a peer's snapshot is arriving. Any goroutine.
func (m *snapshots) Arriving(from raft.NodeID) bool { return m.node.Links.ReceivesSnapshot(from) }

// busy reports whether frames for a peer are waiting to be sent. Snapshots loop.
func (m *snapshots) busy(peer raft.NodeID) bool { return m.node.Links.HasSnapshotFrames(peer) }

// send queues a frame of the snapshot connection. If the node is not a peer, its transfers are
// cancelled as after a broken connection. Snapshots loop.
func (m *snapshots) send(f transfer.Frame) {
	frame := transport.Frame{Kind: transport.KindImage, Head: f.Head, Body: [][]byte{f.Body}}
	if !m.node.Links.SendSnapshotFrame(f.To, frame) {
		m.disconnected(f.To)
	}
}

// ClusterTime returns the time of day by most of the cluster's clocks, and how far this node's clock is ahead of it.
// A difference that the network's delay could explain counts as 0. ClusterTime does not block.
func (n *Runtime) ClusterTime() (now time.Time, ahead time.Duration) {
	var last int64
	for _, r := range n.Replicas() {
		last = max(last, r.Ledger.Tip().Time)
	}
	own := n.Opts.Clock.Wall()
	agreed := n.Links.AgreedTime(own, last)
	return time.Unix(0, agreed), time.Duration(own - agreed)
}

// linkEvents answers the links' questions about a node's replicas, and takes in their reports.
type linkEvents struct{ node *Runtime }

// Members implements links.Events.
func (e linkEvents) Members() roster.Addresses {
	n := e.node
	members := roster.Addresses{}
	needsInitial := len(n.Replicas()) == 0 || !n.Self.Admitted()
	for _, r := range n.Replicas() {
		c := r.configuration.Load()
		needsInitial = needsInitial || (len(c.Configuration.Members) == 0 && !n.Self.HasCatalog())
		if !r.takesPart(c) {
			continue
		}
		for _, m := range c.Configuration.Members {
			members.Add(m.ID, n.AddressOf(m))
			members.Add(m.ID, m.Address)
		}
	}
	for _, r := range n.Replicas() {
		r.addAwaitedVoters(members)
	}
	for _, m := range n.snapshots.repairs.members() {
		members.Add(m.ID, n.AddressOf(m))
	}
	for _, m := range n.Opts.Peers {
		// A node that joins is called by the members.
		if needsInitial && !n.Self.Joined() {
			members.Add(m.ID, m.Address)
		}
		for id := range members {
			if id.Name() == m.ID {
				members.Add(id, m.Address)
			}
		}
	}
	return members
}

// IsMember implements links.Events.
func (e linkEvents) IsMember(id raft.NodeID) bool { return e.node.IsMember(id) }

// IsInCluster asks the catalog if there is one, because an initial member stays in Options.Peers after its removal.
func (e linkEvents) IsInCluster(id raft.NodeID) bool {
	if s := e.node.authority.Catalog(); len(s.Nodes) > 0 {
		x := s.Node(id)
		return x != nil && x.Role != catalog.Removed
	}
	return e.node.IsMember(id)
}

// LacksSpace implements links.Events.
func (e linkEvents) LacksSpace() bool {
	return slices.ContainsFunc(e.node.Replicas(), (*Replica).NoSpace)
}

// Unreachable tells all cores that their messages to a peer were lost.
func (e linkEvents) Unreachable(peer raft.NodeID) {
	for _, r := range e.node.Replicas() {
		r.tell(peerUnreachable{peer})
	}
}

// Died tells the cores that a peer is dead.
func (e linkEvents) Died(peer raft.NodeID) {
	for _, r := range e.node.Replicas() {
		if leader := r.roles.load().Leader; leader == peer || leader == e.node.ID() {
			r.tell(peerDead{peer})
		}
	}
}

// CallsLost ends the calls that wait for a peer's answer.
func (e linkEvents) CallsLost(peer raft.NodeID) { e.node.failSentCalls(peer) }

// SnapshotFramesLost cancels the transfers to and from a peer.
func (e linkEvents) SnapshotFramesLost(peer raft.NodeID) { e.node.snapshots.disconnected(peer) }

// SnapshotFramesSent wakes the snapshots loop, which sends no more chunks while a link's queue has any.
func (e linkEvents) SnapshotFramesSent() { e.node.snapshots.loop.Notify() }

// sendEvents takes in what the links report about a replica's messages.
type sendEvents struct{ r *Replica }

// Failed reports whether the replica has stopped.
func (e sendEvents) Failed() bool { return e.r.Failed() }

// AgesLost has the ages sent to a peer again.
func (e sendEvents) AgesLost(peer raft.NodeID) {
	e.r.tell(agesLost{peer})
}

// AppendLost tells a leader's core that an append was not sent.
func (e sendEvents) AppendLost(peer raft.NodeID) { e.r.tell(appendLost{peer}) }

// Unreadable tells a leader's core that the disk has lost an entry, at or below last, that the peer needs.
func (e sendEvents) Unreadable(peer raft.NodeID, damage *ledger.CorruptionError, last raft.Index) {
	if damage.Index != 0 {
		last = damage.Index
	}
	e.r.tell(entryUnreadable{peer, damage, last})
}

// reportUnreadable handles a lost entry that a peer needs. Only that entry is lost, so the replica keeps running:
// either another voter that has the entry becomes the leader, or the peer gets a snapshot.
func (d *driver) reportUnreadable(peer raft.NodeID, damage *ledger.CorruptionError, last raft.Index) {
	if !d.leading || d.r.Failed() {
		return
	}
	if d.unreadable != last {
		d.unreadable = last
		d.r.Log.Error("the disk has lost an entry that a peer needs; "+
			"another node is asked to lead, or the peer gets a snapshot",
			"peer", peer, "err", damage)
	}
	// No snapshot can replace an entry that the machine retains, or one after it.
	replaceable := d.r.opts.Factory != nil && d.r.logStart(last) == last
	hasSnapshot := replaceable && d.r.snapshots.newest().index >= last
	if replaceable && !hasSnapshot {
		d.r.snapshots.wanted.Store(true)
		d.r.Node.applier.work.add(d.r)
	}
	d.core.Unreadable(peer, hasSnapshot)
}

// Peers returns the state of this node's peers, sorted by ID. It does not block.
func (n *Runtime) Peers() []model.PeerState { return n.Links.States() }

// Addr returns the address on which the node listens for peers, or "" if it has no peer port.
func (n *Runtime) Addr() string { return n.Links.Addr() }

// GreetPeer sends what a peer needs on a new connection.
func (n *Runtime) GreetPeer(peer raft.NodeID, c transport.Class) {
	if c == transport.Control {
		n.Links.Greet(peer)
	}
	for _, r := range n.Replicas() {
		r.mismatchedPeers.Delete(peer) // it may have been restarted with other groups
	}
}

// ForgetPeer drops what the runtime remembers of a node that has departed.
func (n *Runtime) ForgetPeer(id raft.NodeID, directory model.UUID) {
	n.Runs.ForgetPeer(directory)
	for _, r := range n.Replicas() {
		r.mismatchedPeers.Delete(id)
	}
}

// IsMember reports whether a node is an initial member, or is in an active configuration here.
func (n *Runtime) IsMember(id raft.NodeID) bool {
	if n.IsInitialMember(id) {
		return true
	}
	for _, r := range n.Replicas() {
		if _, ok := r.configuration.Load().Configuration.Member(id); ok {
			return true
		}
	}
	return slices.ContainsFunc(n.snapshots.repairs.members(), func(m raft.Member) bool { return m.ID == id })
}
