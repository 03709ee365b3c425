package links

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/roster"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Links is the loop that decides which nodes this one connects to: the members of its groups'
// configurations, committed or not; the initial members, until a configuration supersedes them;
// invited nodes; and unknown nodes that call this one. It starts and ends links and tells the
// transport. Links to a removed peer stay up for a while, so that it receives the last commit index
// and the message that it was removed.
type Links struct {
	node   *process.Process
	events Events
	loop   *loop.Loop
	// Transport is nil if the node has no peer port. It is fixed once OpenTransport has returned.
	Transport transport.Transport
	Passes    *Passes
	// dialErrors maps a peer's address to the reason why the last attempt to reach it failed.
	dialErrors sync.Map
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
	order []*peer       // by id
	ids   []raft.NodeID // those of order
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

func (x *peer) loops() []*loop.Loop {
	return []*loop.Loop{x.control.loop, x.bulk.loop, x.snapshots.loop}
}

// recheckTicks is how often the loop checks for links that are to end.
const recheckTicks = 16

// New adds the loop that starts and ends links to a process.
func New(n *process.Process, events Events) *Links {
	p := &Links{node: n, events: events, Transport: n.Opts.Transport, expiring: map[raft.NodeID]uint64{}}
	p.Passes = &Passes{peers: p}
	p.loop = n.AddLoop("peers", process.PromptStep, p.turn)
	p.table.Store(&peerTable{})
	return p
}

// linkGrace returns how many ticks unneeded links stay up.
func (p *Links) linkGrace() uint64 {
	// A node that has just decided to join need not keep its links to the initial members. If they
	// ended later, that could break the leader's first transfer.
	if p.node.Self.Joined() && !p.node.Self.Admitted() {
		return 0
	}
	return uint64(4 * p.node.Opts.ElectionTimeout / p.node.Opts.TickInterval)
}

// find returns a peer, or nil. Any goroutine.
func (p *Links) find(id raft.NodeID) *peer { return p.table.Load().byID[id] }

// NoteContact notes that something came from a node. Receiver.
func (p *Links) NoteContact(id raft.NodeID) {
	now := p.node.CurrentTick()
	if x := p.find(id); x != nil {
		x.lastContact.Store(now)
	} else if p.node.Roster.NoteCaller(id, now) {
		p.loop.Notify()
	}
}

// turn starts and ends links so that they match the wanted peers.
func (p *Links) turn() (more bool) {
	if p.Transport == nil {
		return false
	}
	old, now := p.table.Load(), p.node.CurrentTick()
	wanted, temporary := p.wanted(now)
	for id := range wanted {
		if old.byID[id] != nil && p.node.Roster.NeedsRedial(id) {
			delete(wanted, id) // this turn ends its links, the next one dials the address of the invitation
			p.expiring[id] = now
			p.loop.Notify()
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
func (p *Links) replace(old *peerTable, addresses roster.Addresses) {
	next := &peerTable{byID: map[raft.NodeID]*peer{}, ids: slices.Clip(slices.Sorted(maps.Keys(addresses)))}
	var loops []*loop.Loop
	for _, id := range next.ids {
		x := &peer{id: id, addresses: addresses[id]}
		if before := old.byID[id]; before != nil {
			x.control, x.bulk, x.snapshots, x.quit = before.control, before.bulk, before.snapshots, before.quit
			x.lastContact.Store(before.lastContact.Load())
			x.dead.Store(before.dead.Load())
		} else {
			x.control, x.bulk, x.quit =
				newLink(p, id, transport.Control), newLink(p, id, transport.Bulk), make(chan struct{})
			x.snapshots = newSnapshotLink(p, id)
			x.lastContact.Store(p.node.CurrentTick())
		}
		next.byID[id] = x
		next.order = append(next.order, x)
		loops = append(loops, x.loops()...)
	}
	p.table.Store(next)
	p.node.ReplaceLinkLoops(loops)
	p.Transport.SetPeers(addresses)
	p.forgetDialErrors()
	for _, x := range next.order {
		if old.byID[x.id] == nil && p.node.Started {
			for _, l := range x.loops() {
				p.node.Run(l, x.quit)
			}
		}
	}
	for _, x := range old.order {
		if next.byID[x.id] == nil {
			p.node.Opts.Logger.Info("a node is no longer a peer", "peer", x.id)
			close(x.quit)
		}
	}
}

// wanted returns the nodes that this one has to be connected to, and their possible addresses. Any
// source of addresses may be out of date: a configuration if this node was down while another
// moved, the options once the members were changed, a peer's hello when the peer moves. So each
// address is tried. temporary reports that some of the nodes are wanted for a limited time only.
func (p *Links) wanted(now uint64) (addresses roster.Addresses, temporary bool) {
	n := p.node
	members := p.events.Members()
	addresses, temporary = n.Roster.NonMembers(members, now, p.linkGrace(), func(id raft.NodeID) uint64 {
		if x := p.find(id); x != nil {
			return x.lastContact.Load()
		}
		return 0
	})
	hints := n.Roster.KeepHints(members)
	for id := range members {
		members.Add(id, n.Roster.Get(id).Address)
		members.Add(id, hints[id])
		if len(members[id]) > 0 {
			addresses[id] = members[id]
		}
	}
	// The address of a predecessor usually leads to this node.
	maps.DeleteFunc(addresses, func(id raft.NodeID, _ []string) bool {
		return id == n.ID() || (n.Self.HasRejoined() && id.Name() == n.Opts.ID)
	})
	return addresses, temporary
}

// Hint has a member that is not connected dialed at one more address. The handshake checks who is there, so a
// wrong hint only costs time. Any goroutine.
func (p *Links) Hint(id raft.NodeID, address string) {
	n := p.node
	if address == "" || len(address) > raft.MaxAddressBytes || !p.events.IsMember(id) || p.IsConnected(id) {
		return
	}
	if n.Roster.Hint(id, address) {
		p.loop.Notify()
	}
}

// StartInvite starts connecting to a node that is to be added to groups. [Links.Met] tells whether it has responded.
func (p *Links) StartInvite(id raft.NodeID, address string) error {
	if err := id.Validate(); err != nil {
		return err
	}
	if p.Transport == nil {
		return config.ErrAlone
	}
	if id == p.node.ID() {
		return nil
	}
	m := p.node.Roster
	if p.find(id) == nil {
		m.LinkLost(id)
	}
	if !m.Invite(id, address, p.node.CurrentTick()) {
		return config.ErrBusy
	}
	p.loop.Notify()
	return nil
}

// NoteAddress redials a peer whose address has changed.
func (p *Links) NoteAddress(id raft.NodeID, address string) {
	if x := p.find(id); x != nil && address != "" && !slices.Contains(x.addresses, address) {
		p.loop.Notify()
	}
}

// IsPeer reports whether there are links to a node, whether or not they are connected. Any goroutine.
func (p *Links) IsPeer(id raft.NodeID) bool { return p.find(id) != nil }

// Refresh has the loop check which nodes are wanted as peers. Any goroutine.
func (p *Links) Refresh() { p.loop.Notify() }

// Tick does the periodic work that is due. It reports whether ShareSpaceIfDue has to be called. Ticker.
func (p *Links) Tick(now uint64) (spaceIsDue bool) {
	p.shareClock(now)
	spaceIsDue = p.requestSpace(now)
	p.heartbeat(now)
	if now%recheckTicks == 0 && p.recheck.Load() {
		p.Refresh()
	}
	return spaceIsDue
}

// Greet sends what a peer needs on a new control connection. Any goroutine.
func (p *Links) Greet(id raft.NodeID) {
	if x := p.find(id); x != nil {
		x.announce()
		p.greetWithSpace(x)
		p.Passes.greet(x)
	}
}
