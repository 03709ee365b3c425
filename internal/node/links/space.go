package links

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node that is short of space tells its peers, which then place new replicas elsewhere. The catalog does not record
// that: a full node may be unable to write to it. See ADR 18.

const (
	// spaceBytes is the size of a report.
	spaceBytes = 1
	// spaceLifetime is for how many election timeouts a report counts. It is repeated after one.
	spaceLifetime = 4
	// outOfSpace is the fraction of free space below which a disk counts as full, even if no write has failed yet.
	outOfSpace = 0.01
)

// ownSpace is what this node reports about its disk.
type ownSpace struct {
	// due asks for a measurement. Ticker to provisioner.
	due atomic.Bool
	// last is a catalog.Space. Written by the provisioner; any goroutine may read it.
	last atomic.Uint32
	// free and total are the bytes of that measurement, or 0 if they are unknown.
	free, total atomic.Uint64
}

// linkSpace holds the reports of a control link.
type linkSpace struct {
	// due is set if the peer is to get a report. Any goroutine to the link's loop.
	due atomic.Bool
	// received is written by the receiver; any goroutine may read it.
	received atomic.Pointer[peerSpace]
}

// peerSpace is a peer's report, with the tick at which it arrived. It is immutable.
type peerSpace struct {
	space catalog.Space
	tick  uint64
}

// requestSpace reports whether a measurement of the disk has become due. Ticker.
func (p *Links) requestSpace(now uint64) bool {
	if now != 1 && now%max(1, p.node.ElectionTicks()) != 0 {
		return false
	}
	p.space.due.Store(true)
	return true
}

// ShareSpaceIfDue reports to all peers while this node is short of space, and once more when that ends. Provisioner.
func (p *Links) ShareSpaceIfDue() {
	if !p.space.due.Swap(false) {
		return
	}
	space := p.measureSpace()
	before := catalog.Space(p.space.last.Swap(uint32(space)))
	if space == catalog.HasRoom && before == catalog.HasRoom {
		return
	}
	for _, x := range p.table.Load().order {
		x.reportSpace()
	}
}

// greetWithSpace reports to a peer that has just connected, if this node is short of space. Any goroutine.
func (p *Links) greetWithSpace(x *peer) {
	if p.SpaceOf(p.node.ID()) != catalog.HasRoom {
		x.reportSpace()
	}
}

func (x *peer) reportSpace() {
	x.control.space.due.Store(true)
	x.control.loop.Notify()
}

// measureSpace takes a disk of unknown size to have room, until a write fails.
func (p *Links) measureSpace() catalog.Space {
	if p.events.LacksSpace() {
		p.space.free.Store(0)
		return catalog.OutOfSpace
	}
	free, total, err := p.node.Space()
	p.space.free.Store(free)
	p.space.total.Store(total)
	switch {
	case err != nil:
	case float64(free) < outOfSpace*float64(total):
		return catalog.OutOfSpace
	case float64(free) < fs.LowSpace*float64(total):
		return catalog.LowOnSpace
	}
	return catalog.HasRoom
}

// sendSpace sends the report that is due. A link that is down drops it.
func (l *link) sendSpace() {
	if l.space.due.Swap(false) {
		l.sendBeat(beatSpace, []byte{byte(l.peers.space.last.Load())})
	}
}

// receiveSpace keeps the report that a node heartbeat has carried. Receiver.
func (p *Links) receiveSpace(from raft.NodeID, report []byte) {
	if x := p.find(from); x != nil && len(report) == spaceBytes {
		space := min(catalog.Space(report[0]), catalog.OutOfSpace)
		x.control.space.received.Store(&peerSpace{space: space, tick: p.node.CurrentTick()})
	}
}

// SpaceOf returns what a node has recently said about its disk. The node may be this one. Any goroutine.
func (p *Links) SpaceOf(id raft.NodeID) catalog.Space {
	n := p.node
	if id == n.ID() {
		return catalog.Space(p.space.last.Load())
	}
	if x := p.find(id); x != nil {
		r := x.control.space.received.Load()
		if r != nil && n.CurrentTick() <= r.tick+spaceLifetime*n.ElectionTicks() {
			return r.space
		}
	}
	return catalog.HasRoom
}

// MeasuredSpace returns the bytes of the last measurement, or 0 if they are unknown. Any goroutine.
func (p *Links) MeasuredSpace() (free, total uint64) {
	return p.space.free.Load(), p.space.total.Load()
}
