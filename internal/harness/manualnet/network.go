package manualnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Faults are the probabilities, from 0 to 1, of the faults that a Network injects when
// it delivers a frame. KindCall frames are exempt from these faults.
type Faults struct {
	// Drop is the probability that a frame is lost while its link stays up.
	Drop float64
	// Duplicate is the probability that a delivered frame stays queued on its link, to be delivered
	// again.
	Duplicate float64
}

// Waiting identifies a link (a one-way connection) of a [Network], and holds the number of
// undelivered frames on it.
type Waiting struct {
	From, To raft.NodeID
	Class    transport.Class
	Frames   int
}

// scheme is the prefix of a node's address. Its ID follows.
const scheme = "memory:"

// direction is from one node to another.
type direction struct{ from, to raft.NodeID }

// linkKey names one of a node's outgoing links.
type linkKey struct {
	peer  raft.NodeID
	class transport.Class
}

// manualQueueBytes bounds what waits on one link of a Network.
const manualQueueBytes = 64 << 20

// errStalled is why a link breaks when its peer reads nothing.
var errStalled = errors.New("transport: the peer read nothing and too much is queued for it")

// Network connects nodes on a single goroutine, deterministically. Transport.Send only queues
// frames on a link (a one-way connection). To deliver a frame, call [Network.DeliverNext] for
// a link of your choice, or [Network.Step] for a pseudorandom link. The frames of one link
// stay in order.
//
// Neither the network nor its transports are safe for concurrent use. No link is up until Dial is
// called. A Handler must not call any method of the network or its transports, except Send and
// Disconnect.
type Network struct {
	random *rand.Rand
	faults [transport.Image + 1]Faults
	nodes  map[raft.NodeID]*manualTransport
	// links are those that are up, sorted by from, to and class.
	links []*manualLink
	// linksWithFrames counts the links on which frames wait, held or not, so that a search can stop
	// once it has found them all.
	linksWithFrames int
	cuts            map[direction]bool
	holds           map[direction]bool
	// classHolds are the directions in which one class of frames is held.
	classHolds map[classDirection]bool
	// nothingToDial: another Dial would bring up no link, as nothing has changed since the last one.
	nothingToDial bool
	// now is the current time. delay returns how long a frame is in flight; nil means no delay.
	now   time.Duration
	delay func(from, to raft.NodeID, c transport.Class) time.Duration
	paths map[direction]*manualPath
}

// manualLink is a link that is up.
type manualLink struct {
	from, to *manualTransport
	// caller and peer are the IDs in the handshake. The network itself knows nodes by name.
	caller, peer raft.NodeID
	class        transport.Class
	waiting      []inFlightFrame
	bytes        int
	held         bool // frames wait until the direction is released
	// path is nil without SetPath. queued and transmitted are totals, in the path's wire time.
	path                *manualPath
	queued, transmitted time.Duration
}

// inFlightFrame is a frame on its way, with the time at which it arrives.
type inFlightFrame struct {
	frameCopy
	due time.Duration
	// end is the value of manualLink.transmitted at which the frame has left.
	end time.Duration
}

// New returns a network whose random choices are determined by seed.
func New(seed uint64) *Network {
	return &Network{
		random: rand.New(rand.NewPCG(seed, 0)),
		nodes:  make(map[raft.NodeID]*manualTransport),
		cuts:   make(map[direction]bool),
		holds:  make(map[direction]bool),
		paths:  make(map[direction]*manualPath),

		classHolds: make(map[classDirection]bool),
	}
}

// Transport returns a transport for a node. The node is on the network from Transport.Start until
// Transport.Close. After Close, the node's ID can be reused.
func (n *Network) Transport(id raft.NodeID) transport.Transport {
	return &manualTransport{network: n, id: id, up: make(map[linkKey]*manualLink)}
}

// SetFaults sets the probabilities of dropping and duplicating frames of every [Class]. The
// probabilities also apply to frames that are already queued.
func (n *Network) SetFaults(f Faults) {
	for i := range n.faults {
		n.faults[i] = f
	}
}

// SetClassFaults sets the probabilities of dropping and duplicating frames of class c only.
func (n *Network) SetClassFaults(c transport.Class, f Faults) { n.faults[c] = f }

// SetDelay sets the function that chooses the delay of each frame that is sent from now on. A frame
// becomes due (ready for delivery) once its delay has passed in simulated time (see
// [Network.SetNow]). A frame never becomes due before the previous frame on its link. Only
// Due and DeliverDue take delays into account.
func (n *Network) SetDelay(delay func(from, to raft.NodeID, c transport.Class) time.Duration) {
	n.delay = delay
}

// SetNow sets the network's simulated time, which must not decrease.
func (n *Network) SetNow(now time.Duration) { n.now = now }

// Cut makes the network drop frames from one node to another instead of delivering them. Neither
// node can dial the other. Existing links stay up.
func (n *Network) Cut(from, to raft.NodeID) { n.cuts[direction{from, to}] = true }

// Heal undoes Cut.
func (n *Network) Heal(from, to raft.NodeID) {
	delete(n.cuts, direction{from, to})
	n.nothingToDial = false
}

// Hold suspends the delivery of frames from one node to another until Release is called. The frames
// stay queued, as on a stalled TCP connection. Neither node can dial the other meanwhile. Existing
// links stay up.
func (n *Network) Hold(from, to raft.NodeID) { n.hold(from, to, true) }

// Release undoes Hold.
func (n *Network) Release(from, to raft.NodeID) { n.hold(from, to, false) }

func (n *Network) hold(from, to raft.NodeID, held bool) {
	if held {
		n.holds[direction{from, to}] = true
	} else {
		delete(n.holds, direction{from, to})
		n.nothingToDial = false
	}
	n.markHeld()
}

// HoldClass is like [Network.Hold], but affects only the link that carries class c in the
// given direction.
func (n *Network) HoldClass(from, to raft.NodeID, c transport.Class) {
	n.classHolds[classDirection{direction{from, to}, c}] = true
	n.markHeld()
}

// ReleaseClass undoes HoldClass.
func (n *Network) ReleaseClass(from, to raft.NodeID, c transport.Class) {
	delete(n.classHolds, classDirection{direction{from, to}, c})
	n.nothingToDial = false
	n.markHeld()
}

// classDirection is a direction and a class of frames.
type classDirection struct {
	direction
	class transport.Class
}

// isHeld reports whether the frames of a class are held in a direction.
func (n *Network) isHeld(from, to raft.NodeID, c transport.Class) bool {
	d := direction{from, to}
	return n.holds[d] || n.classHolds[classDirection{d, c}]
}

func (n *Network) markHeld() {
	for _, l := range n.links {
		l.held = n.isHeld(l.from.id, l.to.id, l.class)
	}
}

// HealAll undoes every Cut, Hold and HoldClass.
func (n *Network) HealAll() {
	clear(n.cuts)
	clear(n.holds)
	clear(n.classHolds)
	n.nothingToDial = false
	n.markHeld()
}

// Break closes the links between two nodes in both directions. Frames in flight are lost, and both
// nodes are notified.
func (n *Network) Break(a, b raft.NodeID) {
	n.breakLinks(errors.New("transport: the link was broken"), func(l *manualLink) bool {
		return l.from.id == a && l.to.id == b || l.from.id == b && l.to.id == a
	})
}

// Reset closes one link, and reports whether it existed. Frames in flight are lost, and both ends
// are notified.
func (n *Network) Reset(from, to raft.NodeID, c transport.Class) bool {
	found := false
	n.breakLinks(errors.New("transport: the connection was reset"), func(l *manualLink) bool {
		chosen := l.from.id == from && l.to.id == to && l.class == c
		found = found || chosen
		return chosen
	})
	return found
}

// breakLinks breaks the links that are chosen and tells both sides of each.
func (n *Network) breakLinks(err error, chosen func(*manualLink) bool) {
	var broken []*manualLink
	kept := n.links[:0:0]
	for _, l := range n.links {
		if chosen(l) {
			broken = append(broken, l)
		} else {
			kept = append(kept, l)
		}
	}
	n.links = kept
	n.nothingToDial = n.nothingToDial && len(broken) == 0
	for _, l := range broken {
		delete(l.from.up, linkKey{l.peer, l.class})
		n.leavePath(l)
		if len(l.waiting) > 0 {
			n.linksWithFrames--
		}
	}
	for _, l := range broken {
		l.from.disconnected(l.peer, l.class, true, err)
		l.to.disconnected(l.caller, l.class, false, err)
	}
}

// Dial tries to connect every link that is down, in order of sender, receiver and class, and
// returns how many came up.
func (n *Network) Dial() int {
	if n.nothingToDial {
		return 0
	}
	up := 0
	n.nothingToDial = true
	for _, id := range sortedIDs(n.nodes) {
		from := n.nodes[id]
		for _, peer := range sortedIDs(from.peers) {
			for _, class := range transport.Classes {
				reached := func(address string) bool { return n.dial(from, linkKey{peer, class}, address) }
				if peer != id && slices.ContainsFunc(from.peers[peer], reached) {
					up++
				}
			}
		}
	}
	return up
}

func (n *Network) dial(from *manualTransport, key linkKey, address string) bool {
	to := n.nodes[raft.NodeID(strings.TrimPrefix(address, scheme))]
	if to == nil || from.up[key] != nil || n.isCut(direction{from.id, to.id}) || n.isCut(direction{to.id, from.id}) ||
		n.isHeld(from.id, to.id, key.class) {
		return false
	}
	call := from.hello
	call.To = key.peer
	call.Class = key.class
	caller, ok := transport.Handshake(call, from.handler, to.hello, to.handler)
	if !ok {
		n.nothingToDial = false // it may be admitted the next time
		return false
	}
	l := &manualLink{from: from, to: to, caller: caller, peer: key.peer,
		class: key.class, held: n.isHeld(from.id, to.id, key.class), path: n.paths[direction{from.id, to.id}]}
	from.up[key] = l
	n.links = append(n.links, l)
	slices.SortFunc(n.links, func(a, b *manualLink) int {
		return cmp.Or(cmp.Compare(a.from.id, b.from.id), cmp.Compare(a.to.id, b.to.id), cmp.Compare(a.class, b.class))
	})
	from.handler.Connected(key.peer, key.class)
	return true
}

// isCut reports whether no frame gets through in a direction.
func (n *Network) isCut(d direction) bool { return n.cuts[d] || n.holds[d] }

// busy returns the i-th link on which frames wait, or nil if there are no more than i, and how many
// links it counted.
func (n *Network) busy(i int) (l *manualLink, count int) {
	for _, l := range n.links {
		if len(l.waiting) == 0 || l.held {
			continue
		}
		if count == i {
			return l, count
		}
		count++
	}
	return nil, count
}

// Pending returns the number of undelivered frames.
func (n *Network) Pending() int {
	pending := 0
	for _, l := range n.links {
		pending += len(l.waiting)
	}
	return pending
}

// Waiting returns the links that have undelivered frames, sorted by sender, receiver and class. It
// omits links that [Network.Hold] or HoldClass has suspended.
func (n *Network) Waiting() []Waiting {
	var waiting []Waiting
	for _, l := range n.links {
		if len(l.waiting) > 0 && !l.held {
			waiting = append(waiting, Waiting{From: l.from.id, To: l.to.id, Class: l.class, Frames: len(l.waiting)})
		}
	}
	return waiting
}

// Step picks a random link that has undelivered frames, and delivers that link's oldest frame. An
// injected fault (Cut or SetFaults) can drop the frame instead. Step ignores links that Hold or
// HoldClass has suspended. It returns false if there is no link to pick.
func (n *Network) Step() bool {
	_, count := n.busy(-1)
	if count == 0 {
		return false
	}
	l, _ := n.busy(n.random.IntN(count))
	n.deliver(l)
	return true
}

// DeliverNext delivers the oldest undelivered frame of one link. i is the link's index in the
// result of [Network.Waiting]. An injected fault (Cut or SetFaults) can drop the frame
// instead. DeliverNext returns an error if i is out of range.
func (n *Network) DeliverNext(i int) error {
	l, count := n.busy(i)
	if l == nil {
		return fmt.Errorf("transport: expected one of %d links with frames waiting, found %d", count, i)
	}
	n.deliver(l)
	return nil
}

// Due returns the number of links whose oldest undelivered frame is due. A frame is due once its
// delay has passed (see [Network.SetDelay]). ok reports whether any other link has
// undelivered frames. If ok is true, next is the earliest time at which a frame on those other
// links becomes due. Due ignores links that Hold or HoldClass has suspended.
func (n *Network) Due() (count int, next time.Duration, ok bool) {
	left := n.linksWithFrames
	for _, l := range n.links {
		if left == 0 {
			break
		}
		if len(l.waiting) == 0 {
			continue
		}
		left--
		switch {
		case l.held:
		case l.waiting[0].due <= n.now:
			count++
		case !ok || l.waiting[0].due < next:
			next, ok = l.waiting[0].due, true
		}
	}
	return count, next, ok
}

// DeliverDue delivers one frame whose delay has passed. i selects the link, and must be less than
// the count that [Network.Due] returns. DeliverDue takes that link's oldest frame, which an
// injected fault (Cut or SetFaults) can drop. It returns the link and the frame's size in bytes.
func (n *Network) DeliverDue(i int) (w Waiting, bytes int) {
	for _, l := range n.links {
		if len(l.waiting) == 0 || l.held || l.waiting[0].due > n.now {
			continue
		}
		if i > 0 {
			i--
			continue
		}
		w, bytes = Waiting{From: l.from.id, To: l.to.id, Class: l.class, Frames: len(l.waiting)}, l.waiting[0].bytes()
		n.deliver(l)
		break
	}
	return w, bytes
}

// Flush delivers the frames that are queued on a node's outgoing links, without waiting for the
// frames' delays. Use it to simulate the arrival of frames that a node sent just before it crashed.
// The callback "limit" returns the maximum number of frames to take from a link. Injected faults
// (Cut and SetFaults) still apply. Flush skips links that Hold or HoldClass has suspended.
func (n *Network) Flush(from raft.NodeID, limit func(to raft.NodeID, c transport.Class, waiting int) int) {
	for _, l := range slices.Clone(n.links) {
		if l.from.id != from || l.held {
			continue
		}
		for k := limit(l.to.id, l.class, len(l.waiting)); k > 0 && len(l.waiting) > 0 &&
			l.from.up[linkKey{l.peer, l.class}] == l; k-- {
			n.deliver(l)
		}
	}
}

func (n *Network) deliver(l *manualLink) {
	p := l.waiting[0].frameCopy
	faults := &n.faults[l.class]
	if p.kind == transport.KindCall { // a live connection loses nothing, and calls rely on that
		faults = &Faults{}
	}
	dropped := n.cuts[direction{l.from.id, l.to.id}] || n.draw(faults.Drop)
	if !dropped && n.draw(faults.Duplicate) {
		p = duplicateFrame(p)
	} else {
		l.waiting[0] = inFlightFrame{}
		if l.waiting = l.waiting[1:]; len(l.waiting) == 0 {
			n.linksWithFrames--
		}
		l.bytes -= p.bytes()
	}
	if !dropped {
		l.to.handler.Receive(l.caller, l.class, p.kind, p.head, p.body)
	}
}

// draw returns true with probability p. With 0 it draws no random number, so that a fault that is
// off doesn't change the schedule.
func (n *Network) draw(p float64) bool { return p > 0 && n.random.Float64() < p }

func sortedIDs[V any](m map[raft.NodeID]V) []raft.NodeID {
	ids := make([]raft.NodeID, 0, len(m))
	for id := range m {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// manualTransport is a node's transport on a Network.
type manualTransport struct {
	hello   transport.Hello
	handler transport.Handler
	network *Network
	id      raft.NodeID
	peers   map[raft.NodeID][]string
	up      map[linkKey]*manualLink
	closed  bool
}

var _ transport.Transport = (*manualTransport)(nil)

func (m *manualTransport) Start(hello transport.Hello, handler transport.Handler) error {
	hello, err := transport.PrepareHello(hello, handler)
	switch {
	case err != nil:
		return err
	case m.closed:
		return transport.ErrClosed
	case hello.Node.Name() != m.id.Name():
		return fmt.Errorf("%w: expected node %s, found %s", transport.ErrHello, m.id, hello.Node)
	case m.network.nodes[m.id] != nil:
		return fmt.Errorf("transport: expected no node %s on the network, found one", m.id)
	}
	m.hello = hello
	m.handler = handler
	m.network.nodes[m.id] = m
	m.network.nothingToDial = false
	return nil
}

func (m *manualTransport) SetPeers(peers map[raft.NodeID][]string) {
	m.network.nothingToDial = false
	m.peers = maps.Clone(peers)
	for id, addresses := range peers {
		m.peers[id] = slices.Clone(addresses)
	}
	m.network.breakLinks(transport.ErrRemoved, func(l *manualLink) bool {
		_, still := m.peers[l.peer]
		return l.from == m && !still
	})
}

func (m *manualTransport) Send(to raft.NodeID, c transport.Class, frames []transport.Frame) error {
	if m.closed {
		return transport.ErrClosed
	}
	l := m.up[linkKey{to, c}]
	if l == nil {
		return transport.ErrNotConnected
	}
	copies, bytes, err := copyFrames(frames)
	if err != nil {
		return err
	}
	if l.bytes+bytes > manualQueueBytes {
		m.network.breakLinks(errStalled, func(other *manualLink) bool { return other == l })
		return errStalled
	}
	if len(l.waiting) == 0 && len(copies) > 0 {
		m.network.linksWithFrames++
	}
	l.bytes += bytes
	if l.path != nil {
		m.network.transmit(l, copies)
		return nil
	}
	for _, p := range copies {
		l.waiting = append(l.waiting, inFlightFrame{frameCopy: p, due: m.network.arrival(l)})
	}
	return nil
}

// arrival returns the arrival time of a frame that is sent now.
func (n *Network) arrival(l *manualLink) time.Duration {
	if n.delay == nil {
		return n.now
	}
	due := n.now + n.delay(l.from.id, l.to.id, l.class)
	if last := len(l.waiting); last > 0 {
		due = max(due, l.waiting[last-1].due)
	}
	return due
}

func (m *manualTransport) Disconnect(peer raft.NodeID, c transport.Class, err error) {
	m.network.breakLinks(err, func(l *manualLink) bool { return l.to == m && l.caller == peer && l.class == c })
}

func (m *manualTransport) Addr() string { return scheme + string(m.id) }

// Close takes the node off the network. Its peers are told.
func (m *manualTransport) Close() error {
	if m.closed {
		return nil
	}
	m.closed = true
	if m.network.nodes[m.id] == m {
		delete(m.network.nodes, m.id)
	}
	m.network.breakLinks(fmt.Errorf("transport: %s is gone", m.id),
		func(l *manualLink) bool { return l.from == m || l.to == m })
	return nil
}

func (m *manualTransport) disconnected(peer raft.NodeID, c transport.Class, dialed bool, err error) {
	if !m.closed {
		m.handler.Disconnected(peer, c, dialed, err)
	}
}

// Recycle implements Recycler. It zeroes the body, so that a harness detects any later use.
func (t *manualTransport) Recycle(body []byte) { clear(body) }

// Query implements transport.Querier. The other node answers at once.
func (m *manualTransport) Query(_ context.Context, address string, query []byte) ([]byte, error) {
	n := m.network
	to := n.nodes[raft.NodeID(strings.TrimPrefix(address, scheme))]
	if m.closed || to == nil || n.isCut(direction{m.id, to.id}) || n.isCut(direction{to.id, m.id}) {
		return nil, fmt.Errorf("transport: no node is reachable at %s", address)
	}
	return transport.Respond(m.hello, m.handler, to.hello, to.handler, query)
}

// Reconnect implements transport.Reconnector.
func (m *manualTransport) Reconnect() {
	m.network.nothingToDial = false
	m.network.breakLinks(errors.New("transport: reconnecting to repeat the handshake"),
		func(l *manualLink) bool { return l.from == m || l.to == m })
}
