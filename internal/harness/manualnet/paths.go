package manualnet

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// manualPath is one direction between two nodes, with a delay and a bandwidth. Amounts of data are
// kept as wire time: how long they would take if they had the path to themselves.
type manualPath struct {
	delay          time.Duration
	bytesPerSecond int64
	// busy are the links that had data to transmit at updatedAt.
	busy      []*manualLink
	updatedAt time.Duration
	// delivered is the data of the classes Bulk and Image that was transmitted and not lost.
	delivered time.Duration
}

// SetPath gives the direction from one node to another a one-way delay and a bandwidth, which must
// be positive. The links of that direction share the bandwidth equally while they have data to
// transmit. A frame becomes due one delay after its last byte was transmitted; the function of
// [Network.SetDelay] does not apply. Call SetPath before the nodes connect.
//
// SetPath is exported for LedgerKV's own packages. Applications don't need it.
func (n *Network) SetPath(from, to raft.NodeID, delay time.Duration, bytesPerSecond int64) {
	n.paths[direction{from, to}] = &manualPath{delay: delay, bytesPerSecond: bytesPerSecond}
}

// transmit queues frames on a link that has a path.
func (n *Network) transmit(l *manualLink, frames []frameCopy) {
	p := l.path
	n.advance(p)
	for _, f := range frames {
		l.queued += max(time.Duration(f.bytes())*time.Second/time.Duration(p.bytesPerSecond), 1)
		l.waiting = append(l.waiting, inFlightFrame{frameCopy: f, end: l.queued})
	}
	if l.backlog() > 0 && !slices.Contains(p.busy, l) {
		p.busy = append(p.busy, l)
	}
	p.reschedule()
}

// leavePath gives the bandwidth of a broken link to the others.
func (n *Network) leavePath(l *manualLink) {
	if p := l.path; p != nil {
		n.advance(p)
		p.busy = slices.DeleteFunc(p.busy, func(x *manualLink) bool { return x == l })
		p.reschedule()
	}
}

// backlog is the wire time of what the link has not transmitted yet.
func (l *manualLink) backlog() time.Duration { return l.queued - l.transmitted }

// advance accounts for what a path has transmitted since it was last updated.
func (n *Network) advance(p *manualPath) {
	for len(p.busy) > 0 {
		share := (n.now - p.updatedAt) / time.Duration(len(p.busy))
		if share == 0 {
			return
		}
		for _, l := range p.busy {
			share = min(share, l.backlog())
		}
		for _, l := range p.busy {
			l.transmitted += share
			p.updatedAt += share
			if l.class != transport.Control && !l.held && !n.cuts[direction{l.from.id, l.to.id}] {
				p.delivered += share
			}
		}
		p.busy = slices.DeleteFunc(p.busy, func(l *manualLink) bool { return l.backlog() == 0 })
	}
	p.updatedAt = n.now
}

// reschedule sets when the frames that are not fully transmitted arrive, if nothing else is sent.
func (p *manualPath) reschedule() {
	for _, l := range p.busy {
		for i := len(l.waiting) - 1; i >= 0 && l.waiting[i].end > l.transmitted; i-- {
			f := &l.waiting[i]
			f.due = p.updatedAt + p.delay
			for _, other := range p.busy { // Each transmits as much as l meanwhile, or all that it has.
				f.due += min(other.backlog(), f.end-l.transmitted)
			}
		}
	}
}

// Delivered returns how many bytes of the classes Bulk and Image have got through to a peer,
// including parts of frames. It is 0 without SetPath.
func (m *manualTransport) Delivered(peer raft.NodeID) uint64 {
	p := m.network.paths[direction{m.id, peer.Name()}]
	if p == nil {
		return 0
	}
	m.network.advance(p)
	return uint64(p.delivered.Seconds() * float64(p.bytesPerSecond))
}

// RoundTrip returns the sum of the delays to a peer and back. It is 0 without SetPath.
func (m *manualTransport) RoundTrip(peer raft.NodeID) time.Duration {
	out, back := m.network.paths[direction{m.id, peer.Name()}], m.network.paths[direction{peer.Name(), m.id}]
	if out == nil || back == nil {
		return 0
	}
	return out.delay + back.delay
}
