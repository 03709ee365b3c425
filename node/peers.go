package node

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// peers is the loop that decides which nodes this one connects to: the members of its groups'
// configurations, committed or not; the initial members, until a configuration supersedes them;
// invited nodes; and unknown nodes that call this one. It starts and ends links and tells the
// transport. Links to a removed peer stay up for a while, so that it receives the last commit index
// and the message that it was removed.
type peers struct {
	node *Node
	loop *Loop
	// table is replaced as a whole by the loop; any goroutine may read it.
	table atomic.Pointer[peerTable]
	// recheck is set if some links are only up for a limited time, so the loop has to check them
	// again. Loop to ticker.
	recheck atomic.Bool
	// expiring holds the ticks at which links end. Loop only.
	expiring map[raft.NodeID]uint64
	// shared is the last report to the peers. Ticker only.
	shared reach
	space  ownSpace
}

// peerTable is an immutable view of a node's peers.
type peerTable struct {
	byID  map[raft.NodeID]*peer
	order []*peer // by id
	loops []*Loop // the links', in the order of the peers
}

// peer holds the links to another node.
type peer struct {
	id raft.NodeID
	// addresses are the addresses to dial, the likeliest first.
	addresses     []string
	control, bulk *link
	snapshots     *snapshotLink
	// quit ends the links' goroutines.
	quit chan struct{}
	// lastContact is the tick of the peer's last frame. Written by the receiver; any goroutine may
	// read it.
	lastContact atomic.Uint64
	// dead is set if the peer has been silent for a LeaderTimeout. Written by the ticker; any
	// goroutine may read it.
	dead atomic.Bool
}

func (x *peer) loops() []*Loop { return []*Loop{x.control.loop, x.bulk.loop, x.snapshots.loop} }

// recheckTicks is how often the loop checks for links that are to end.
const recheckTicks = 16

func newPeers(n *Node) *peers {
	p := &peers{node: n, expiring: map[raft.NodeID]uint64{}}
	p.loop = n.newLoop("peers", promptStep, p.turn)
	p.table.Store(&peerTable{})
	return p
}

// linkGrace returns how many ticks unneeded links stay up.
func (p *peers) linkGrace() uint64 {
	// A node that has just decided to join need not keep its links to the initial members. If they
	// ended later, that could break the leader's first transfer.
	if p.node.identity.joined() && !p.node.identity.admitted() {
		return 0
	}
	return uint64(4 * p.node.opts.ElectionTimeout / p.node.opts.TickInterval)
}

// find returns a peer, or nil. Any goroutine.
func (p *peers) find(id raft.NodeID) *peer { return p.table.Load().byID[id] }

// noteContact notes that something came from a node. Receiver.
func (p *peers) noteContact(id raft.NodeID) {
	now := p.node.ticks.Load()
	if x := p.find(id); x != nil {
		x.lastContact.Store(now)
	} else if p.node.knownNodes.noteCaller(id, now) {
		p.loop.notify()
	}
}

// turn starts and ends links so that they match the wanted peers.
func (p *peers) turn() (more bool) {
	if p.node.transport == nil {
		return false
	}
	old, now := p.table.Load(), p.node.ticks.Load()
	wanted, temporary := p.wanted(now)
	for id := range wanted {
		if old.byID[id] != nil && p.node.knownNodes.needsRedial(id) {
			delete(wanted, id) // this turn ends its links, the next one dials the address of the invitation
			p.expiring[id] = now
			p.loop.notify()
		}
	}
	for _, x := range old.order {
		if _, still := wanted[x.id]; still {
			delete(p.expiring, x.id)
			continue
		}
		ends, known := p.expiring[x.id]
		if !known {
			ends = now + p.linkGrace()
			p.expiring[x.id] = ends
		}
		if now < ends {
			wanted[x.id] = x.addresses
			continue
		}
		delete(p.expiring, x.id)
	}
	p.recheck.Store(temporary || len(p.expiring) > 0)
	if !maps.EqualFunc(old.byID, wanted, func(x *peer, at []string) bool { return slices.Equal(x.addresses, at) }) {
		p.replace(old, wanted)
	}
	return false
}

// replace publishes the peers of these addresses, and starts and ends links.
func (p *peers) replace(old *peerTable, addresses peerAddresses) {
	next := &peerTable{byID: map[raft.NodeID]*peer{}}
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		x := &peer{id: id, addresses: addresses[id]}
		if before := old.byID[id]; before != nil {
			x.control, x.bulk, x.snapshots, x.quit = before.control, before.bulk, before.snapshots, before.quit
			x.lastContact.Store(before.lastContact.Load())
			x.dead.Store(before.dead.Load())
		} else {
			x.control, x.bulk, x.quit =
				newLink(p.node, id, transport.Control), newLink(p.node, id, transport.Bulk), make(chan struct{})
			x.snapshots = newSnapshotLink(p.node, id)
			x.lastContact.Store(p.node.ticks.Load())
		}
		next.byID[id] = x
		next.order = append(next.order, x)
		next.loops = append(next.loops, x.loops()...)
	}
	p.table.Store(next)
	p.node.transport.SetPeers(addresses)
	p.node.forgetDialErrors()
	for _, x := range next.order {
		if old.byID[x.id] == nil && p.node.started {
			for _, l := range x.loops() {
				p.node.run(l, x.quit)
			}
		}
	}
	for _, x := range old.order {
		if next.byID[x.id] == nil {
			p.node.opts.Logger.Info("a node is no longer a peer", "peer", x.id)
			close(x.quit)
		}
	}
}

// peerAddresses holds the addresses of nodes, the likeliest first.
type peerAddresses map[raft.NodeID][]string

// add adds an address of a node. An empty one says only that the node is a peer.
func (p peerAddresses) add(id raft.NodeID, address string) {
	known := p[id]
	if address != "" && !slices.Contains(known, address) {
		known = append(known, address)
	}
	p[id] = known
}

// wanted returns the nodes that this one has to be connected to, and their possible addresses. Any
// source of addresses may be out of date: a configuration if this node was down while another
// moved, the options once the members were changed, a peer's hello when the peer moves. So each
// address is tried. temporary reports that some of the nodes are wanted for a limited time only.
func (p *peers) wanted(now uint64) (addresses peerAddresses, temporary bool) {
	n := p.node
	members := peerAddresses{}
	needsInitial := len(n.replicas()) == 0 || !n.identity.admitted()
	for _, r := range n.replicas() {
		c := r.configuration.Load()
		needsInitial = needsInitial || (len(c.Configuration.Members) == 0 && !n.identity.hasCatalog())
		if !r.takesPart(c) {
			continue
		}
		for _, m := range c.Configuration.Members {
			members.add(m.ID, n.addressOf(m))
			members.add(m.ID, m.Address)
		}
	}
	for _, r := range n.replicas() {
		r.addAwaitedVoters(members)
	}
	for _, m := range n.snapshots.repairs.members() {
		members.add(m.ID, n.addressOf(m))
	}
	for _, m := range n.opts.Peers {
		// A node that joins is called by the members.
		if needsInitial && !n.identity.joined() {
			members.add(m.ID, m.Address)
		}
		for id := range members {
			if id.Name() == m.ID {
				members.add(id, m.Address)
			}
		}
	}
	addresses, temporary = n.knownNodes.nonMembers(members, now, p.linkGrace(), func(id raft.NodeID) uint64 {
		if x := p.find(id); x != nil {
			return x.lastContact.Load()
		}
		return 0
	})
	hints := n.knownNodes.keepHints(members)
	for id := range members {
		members.add(id, n.knownNodes.get(id).address)
		members.add(id, hints[id])
		if len(members[id]) > 0 {
			addresses[id] = members[id]
		}
	}
	// The address of a predecessor usually leads to this node.
	maps.DeleteFunc(addresses, func(id raft.NodeID, _ []string) bool {
		return id == n.ID() || (n.identity.hasRejoined() && id.Name() == n.opts.ID)
	})
	return addresses, temporary
}

// hint has a member that is not connected dialed at one more address. The handshake checks who is there, so a
// wrong hint only costs time. Any goroutine.
func (p *peers) hint(id raft.NodeID, address string) {
	n := p.node
	if address == "" || len(address) > raft.MaxAddressBytes || !n.identity.isMember(id) || n.catalog.isConnected(id) {
		return
	}
	m := n.knownNodes
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hints[id] != address {
		m.hints[id] = address
		p.loop.notify()
	}
}

// hintCaller takes the address of a query's sender as a hint. Any goroutine.
func (p *peers) hintCaller(h transport.Hello) {
	if p.node.identity.checkDirectory(h, false) == nil {
		p.hint(h.Node, h.Address)
	}
}

// keepHints drops the hints for other nodes than members, and returns a copy of the rest.
func (m *knownNodes) keepHints(members peerAddresses) map[raft.NodeID]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.hints, func(id raft.NodeID, _ string) bool {
		_, member := members[id]
		return !member
	})
	return maps.Clone(m.hints)
}

// addressOf returns a member's most likely address. A configuration that was never changed has the
// addresses from when the cluster began; this process's options are newer.
func (n *Node) addressOf(m raft.Member) string {
	if m.Directory == [16]byte{} {
		for _, p := range n.opts.Peers {
			if p.ID == m.ID && p.Address != "" {
				return p.Address
			}
		}
	}
	return m.Address
}

// dialableAddress returns a member's address, or what is known in place of a wildcard. The first node of a cluster
// is recorded with its Listen until another has seen where it is.
func (n *Node) dialableAddress(id NodeID, address string) string {
	if id == n.ID() {
		return listen.Dialable(address)
	}
	return listen.WithHostOf(address, n.knownNodes.get(id).address)
}

// takesPart reports whether the replica still exchanges messages with the current members. It
// stops once it knows that this node is not a member.
func (r *replica) takesPart(c *raft.ConfigurationEntry) bool {
	if r.status.removed.Load() {
		return false
	}
	_, isMember := c.Configuration.Member(r.node.ID())
	return isMember || c.ID.Index > raft.Index(r.progress.commit.load())
}
