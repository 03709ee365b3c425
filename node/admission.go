package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// knownNodes are the nodes that this process has met, each with its directory. Under each id a
// process accepts one directory as long as it runs: the one that a configuration or a pin names, or
// else the first that it meets. So all votes and acknowledgements counted for an id come from one
// directory (docs/internals/adr/0005). A pin is the directory that the node file records for a peer.
type knownNodes struct {
	mu sync.Mutex
	// nodes begins with the pins. It loses only nodes that have departed (admission_forget.go).
	nodes map[raft.NodeID]knownNode
	// invited are the nodes that are dialed, until a given tick, though no configuration names them.
	invited map[raft.NodeID]invitation
	// unknownCallers are nodes that send messages though no configuration here names them, with the
	// tick of the last message. One may have been removed without knowing it, or lead a group whose
	// latest configuration this node has missed.
	unknownCallers map[raft.NodeID]uint64
	// hints are addresses that queries have shown for members. A handshake has yet to verify them.
	hints map[raft.NodeID]string
	// changed is closed when the next node answers or is refused.
	changed chan struct{}
	// refusals is the last reason for which a connection to or from an id was refused.
	refusals map[raft.NodeID]string
	// lastJoinRefusal is the last reason for which a node was not allowed to join.
	lastJoinRefusal string
	// logged is how many refusals were logged since loggedFrom, which is at most a minute ago.
	logged     int
	loggedFrom raft.Monotonic
}

// knownNode is what this process has learned about another node.
type knownNode struct {
	directory UUID
	// address is the peer address that the node announced; it may be empty.
	address string
	// client is the client address in its last hello; it may be empty.
	client string
	// pass is the last one that it has given to this node (peers_passes.go).
	pass string
	// hosts is the last Hello.Hosts of its process.
	hosts string
	// answered is set if our control link to the node is up, or was a moment ago. format and
	// protocol are the highest entry format and peer protocol that it announced on that link, and 0
	// without a link. Incoming connections don't count, as the end of one may be noticed only after
	// the next has begun.
	answered         bool
	format, protocol uint32
	// process is the process ID in that hello, and metAt its tick.
	process, metAt uint64
	// at is the address that the link connected to; empty if the transport doesn't report it.
	at string
	// recognised is set if the node has accepted a connection from this process.
	recognised bool
	// calledControl and calledBulk are set if this process has accepted such a connection from the node.
	calledControl, calledBulk bool
}

// noteAddresses takes the addresses from a hello. x.process is still that of the hello before.
func (x *knownNode) noteAddresses(h transport.Hello) {
	restarted := x.process != h.Process
	if restarted || h.Hosts != "" { // A welcome has none.
		x.hosts = h.Hosts
	}
	if h.Unconfirmed && !restarted && x.answered {
		return // A guess must not replace the addresses from a connection that has led to the node.
	}
	x.client = h.Client
	if h.Address != "" {
		x.address = h.Address
	}
}

type invitation struct {
	address string
	until   uint64 // ticks
}

const (
	// maxKnownNodes bounds the nodes that a process remembers, maxInvited those that are invited at a
	// time.
	maxKnownNodes = 4096
	maxInvited    = 64
	// inviteTicks is how long an invited node is dialed if it is not added.
	inviteTicks = 60_000
	// maxRefusalsLogged limits the refusals that are logged per minute, as a caller may use a
	// different name each time.
	maxRefusalsLogged = 100
)

func newKnownNodes(id *Identity) *knownNodes {
	m := &knownNodes{nodes: map[raft.NodeID]knownNode{}, invited: map[raft.NodeID]invitation{},
		unknownCallers: map[raft.NodeID]uint64{}, hints: map[raft.NodeID]string{},
		changed: make(chan struct{}), refusals: map[raft.NodeID]string{}}
	for _, p := range id.Pins {
		m.nodes[p.Node] = knownNode{directory: p.Directory}
	}
	m.nodes[id.MemberID()] = knownNode{directory: id.Directory}
	return m
}

// directory returns the directory UUID under which a node is known.
func (m *knownNodes) directory(id raft.NodeID) (UUID, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	x, ok := m.nodes[id]
	return x.directory, ok
}

// linkLost marks a node as disconnected. The next process with its id may be an older version, or a
// different node, which is refused. Any goroutine.
func (m *knownNodes) linkLost(id raft.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if x, ok := m.nodes[id]; ok {
		x.answered, x.format, x.protocol, x.at = false, 0, 0, ""
		m.nodes[id] = x
	}
}

// isInvited reports whether a node was invited.
func (m *knownNodes) isInvited(id raft.NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, invited := m.invited[id]
	return invited
}

// notifyChanged wakes those that wait for a node or a refusal. mu is held.
func (m *knownNodes) notifyChanged() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// noteCaller records a message from a node that is not a peer, and reports whether the node is a
// new unknown caller. Any goroutine.
func (m *knownNodes) noteCaller(id raft.NodeID, tick uint64) (first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, known := m.unknownCallers[id]
	m.unknownCallers[id] = tick
	return !known
}

// Admit decides whether a node may connect. Its directory has to be the one that is known for its
// id: from an active configuration on this node, committed or not, from a pin, or from the first
// connection to this process. A member's directory is pinned durably.
//
// An unknown node of the same cluster may connect, too, as its configuration may be newer than any here.
func (v receiver) Admit(h transport.Hello, dialed bool) error {
	n := v.node
	proven, err := n.identity.admitCluster(h, dialed)
	if err != nil {
		return err
	}
	return n.identity.admitNode(h, dialed, proven)
}

// admitNode is the part of Admit that follows admitCluster, from which proven comes.
func (ni *nodeIdentity) admitNode(h transport.Hello, dialed, proven bool) error {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	if !proven {
		if err := ni.checkStranger(h); err != nil {
			return err
		}
	}
	if err := ni.checkDirectory(h, false); err != nil {
		return err
	}
	if err := ni.checkPeerFormat(h); err != nil {
		return err
	}
	if err := ni.checkProcess(h); err != nil {
		return err
	}
	if err := ni.pinMember(h); err != nil {
		return err
	}
	if err := ni.checkDirectory(h, true); err != nil {
		return err
	}
	n.runs.checkHello(h)
	if !dialed {
		n.knownNodes.accepted(h.Node, h.Class)
	}
	n.locator.pending.Store(true) // Its address may have changed.
	if p := n.peers.find(h.Node); p != nil && h.Address != "" && !slices.Contains(p.addresses, h.Address) {
		n.peers.loop.notify() // its address has changed
	}
	if dialed && h.Class == transport.Control {
		n.knownNodes.mu.Lock()
		defer n.knownNodes.mu.Unlock()
		x := n.knownNodes.nodes[h.Node]
		x.answered, x.format, x.protocol, x.at = true, h.Format.Max, h.Protocol.Max, h.At
		n.knownNodes.nodes[h.Node] = x
		if n.knownNodes.hints[h.Node] != h.At {
			delete(n.knownNodes.hints, h.Node)
		}
		n.knownNodes.notifyChanged()
	}
	return nil
}

// pinMember durably records the directory of a member that has no pin. ni.mu is held.
//
// A node that connected before it became a member keeps those connections without a pin. So it may
// also replace them while there is no space for one. Otherwise a leader could keep its quorum by
// heartbeats, and be unable to send entries to any successor.
func (ni *nodeIdentity) pinMember(h transport.Hello) error {
	n := ni.node
	if _, pinned := ni.stored.pinned(h.Node); pinned || !ni.isMember(h.Node) {
		return nil
	}
	next := ni.stored.withPin(h.Node, UUID(h.Directory))
	err := next.save(n.opts.FS, n.opts.Dir)
	if _, met := n.knownNodes.directory(h.Node); met && fs.Shortage(err) != "" {
		return nil
	}
	n.pins.note(n, err)
	if err != nil {
		return fmt.Errorf("node %s could not record the directory of %s: %w", n.ID(), h.Node, err)
	}
	ni.stored = next
	return nil
}

// wipedAdvice ends the refusal of a node that is known by another directory.
const wipedAdvice = "start it with an empty directory and Rejoin (--rejoin), or choose a new id; " +
	`see "A node lost its disk" in docs/operations/recovery.md`

// checkDirectory returns an error if a node's directory is not the one known for its id. If
// remember is set, it adds the node to the known ones.
//
// It reads the configurations and remembers the node under one lock. An owner that activates a
// configuration publishes it first and then checks the known nodes (memberTrust.checkDirectories).
// So if a node and a configuration contradict each other, one of the two checks detects it.
func (ni *nodeIdentity) checkDirectory(h transport.Hello, remember bool) error {
	n := ni.node
	directory := UUID(h.Directory)
	n.knownNodes.mu.Lock()
	defer n.knownNodes.mu.Unlock()
	known, ok := n.knownNodes.nodes[h.Node]
	if ok && known.directory != directory {
		return fmt.Errorf("node %s is known to %s by the directory %s and now comes with %s: "+
			"its directory was wiped or replaced, or another node uses its name; "+
			wipedAdvice, h.Node, n.ID(), known.directory, directory)
	}
	for _, r := range n.replicas() {
		m, ok := r.configuration.Load().Configuration.Member(h.Node)
		if ok && m.Directory != [16]byte{} && UUID(m.Directory) != directory {
			return fmt.Errorf("node %s is a member of group %q with the directory %s and comes with %s to %s: "+
				"its directory was wiped or replaced, or another node uses its name; "+
				wipedAdvice, h.Node, r.opts.Name, UUID(m.Directory), directory, n.ID())
		}
	}
	if !ok && len(n.knownNodes.nodes) >= maxKnownNodes {
		return fmt.Errorf("node %s has reached its limit of %d known nodes: restart it", n.ID(), maxKnownNodes)
	}
	if remember {
		known.noteAddresses(h)
		known.directory = directory
		known.process = h.Process
		known.metAt = n.ticks.Load()
		n.knownNodes.nodes[h.Node] = known
	}
	return nil
}

// isInitialMember reports whether a node is one of the cluster's initial members.
func (ni *nodeIdentity) isInitialMember(id raft.NodeID) bool {
	return !ni.joined() && slices.ContainsFunc(ni.node.opts.Peers, func(p Peer) bool { return p.ID == id })
}

// isMember reports whether a node is an initial member, or is in an active configuration here.
func (ni *nodeIdentity) isMember(id raft.NodeID) bool {
	n := ni.node
	if ni.isInitialMember(id) {
		return true
	}
	for _, r := range n.replicas() {
		if _, ok := r.configuration.Load().Configuration.Member(id); ok {
			return true
		}
	}
	return slices.ContainsFunc(n.snapshots.repairs.members(), func(m raft.Member) bool { return m.ID == id })
}

// isAlone reports whether this node is the only voter of each of its open groups, so that their
// membership cannot have changed without it. An unknown node then belongs to another cluster, even
// if that has the same name, and could overwrite this node's entries and state. ni.mu is held.
func (ni *nodeIdentity) isAlone() bool {
	n := ni.node
	for _, g := range ni.stored.Groups {
		// A damaged log may not list the current members, and its repair may need a leader that it
		// doesn't name.
		if n.replica(g.ID) == nil && errors.As(n.Repairing(g.ID), new(*ledger.CorruptionError)) {
			return false
		}
	}
	replicas := slices.DeleteFunc(slices.Clone(n.replicas()), func(r *replica) bool { return r.life.dormant.Load() })
	if len(replicas) == 0 {
		return len(ni.stored.Groups) > 0 || (!ni.joined() && len(n.opts.Peers) == 1)
	}
	return !slices.ContainsFunc(replicas, func(r *replica) bool {
		members := r.configuration.Load().Configuration.Members
		return len(members) == 0 ||
			slices.ContainsFunc(members, func(m raft.Member) bool {
				return (m.Voter || m.WasVoter) != (m.ID == n.ID())
			})
	})
}

// connected notes that a peer has accepted our connection, and forgets earlier refusals.
func (m *knownNodes) connected(id raft.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.refusals, id)
	if x, ok := m.nodes[id]; ok {
		x.recognised = true
		m.nodes[id] = x
	}
}

// accepted notes that this process has accepted a peer's connection.
func (m *knownNodes) accepted(id raft.NodeID, c transport.Class) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if x, ok := m.nodes[id]; ok {
		x.calledControl = x.calledControl || c == transport.Control
		x.calledBulk = x.calledBulk || c == transport.Bulk
		m.nodes[id] = x
	}
}

// Connected notes that a peer has accepted a connection. This node is admitted once all initial
// members have.
func (v receiver) Connected(peer raft.NodeID, c transport.Class) {
	n := v.node
	n.opts.Logger.Debug("connected", "peer", peer, "class", c)
	if h := n.opts.Hooks.Connected; h != nil {
		h(peer)
	}
	n.knownNodes.connected(peer)
	n.clones.connected(peer)
	n.catalog.loop.notify()
	if p := n.peers.find(peer); p != nil && c == transport.Control {
		p.announce()
		n.peers.greetWithSpace(p)
		n.internals.Passes.greet(p)
	}
	for _, r := range n.replicas() {
		r.mismatchedPeers.Delete(peer) // it may have been restarted with other groups
	}
	n.identity.noteRecognised(peer)
}

// noteRecognised records that a peer has accepted this directory, which may be all that tryFounding lacks.
func (ni *nodeIdentity) noteRecognised(peer raft.NodeID) {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	ni.recognisedBy[peer] = true
	ni.tryFounding()
}

// Refused notes why a handshake failed, and logs each new reason once, within a bound.
func (v receiver) Refused(peer raft.NodeID, reason string) {
	if tooRecent := v.node.identity.noteCloneRefusal(peer, reason); tooRecent {
		return
	}
	m := v.node.knownNodes
	m.mu.Lock()
	log := m.refusals[peer] != reason && m.mayLogRefusal(v.node.opts.Clock.Monotonic())
	if _, known := m.refusals[peer]; known || len(m.refusals) < maxKnownNodes {
		m.refusals[peer] = reason
	}
	m.notifyChanged()
	m.mu.Unlock()
	if h := v.node.opts.Hooks.Refused; h != nil {
		h(peer, reason)
	}
	if log {
		v.node.opts.Logger.Warn("connection refused", "peer", peer, "reason", reason)
	}
}

// mayLogRefusal counts a refusal that is to be logged, and reports whether it may be. mu is held.
func (m *knownNodes) mayLogRefusal(now raft.Monotonic) bool {
	if now-m.loggedFrom >= raft.Monotonic(time.Minute) {
		m.logged, m.loggedFrom = 0, now
	}
	m.logged++
	return m.logged <= maxRefusalsLogged
}

// get returns a node's record, or the zero value if it has never connected.
func (m *knownNodes) get(id raft.NodeID) knownNode {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nodes[id]
}

// ClientOf returns the client address that a peer has announced (Options.Client). It returns "" if
// the peer has announced none, or has not connected since this process started. For this node, it returns ""
// unless Options.Client has a wildcard host, which it replaces with the host of the node's address as a member.
func (n *Node) ClientOf(peer NodeID) string {
	if peer != n.ID() || listen.Reachability(n.opts.Client) != listen.AllInterfaces {
		return n.knownNodes.get(peer).client
	}
	self := n.catalog.state().Node(peer)
	if self == nil {
		return ""
	}
	return listen.WithHostOf(n.opts.Client, self.Address)
}

// nonMembers returns the addresses of nodes that are dialed though they are not members: invited
// nodes and unknown callers. It forgets those that have become members or have long been silent;
// heard returns the tick of a peer's last message. temporary reports that such nodes remain, and
// have to be checked again later.
func (m *knownNodes) nonMembers(
	members peerAddresses, now, grace uint64, heard func(raft.NodeID) uint64,
) (addresses peerAddresses, temporary bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	addresses = peerAddresses{}
	maps.DeleteFunc(m.unknownCallers, func(id raft.NodeID, last uint64) bool {
		return len(members[id]) > 0 || max(last, heard(id))+grace <= now
	})
	maps.DeleteFunc(m.invited, func(id raft.NodeID, x invitation) bool {
		return len(members[id]) > 0 || x.until <= now
	})
	for id := range m.unknownCallers {
		if x := m.nodes[id]; x.address != "" {
			addresses[id] = []string{x.address}
		}
	}
	for id, x := range m.invited {
		addresses[id] = []string{x.address}
	}
	return addresses, len(addresses) > 0
}
