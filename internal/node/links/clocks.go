package links

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A log's timestamps never decrease, so one from the future would stay until its time has come. Nodes therefore tell
// each other the time of day, and a leader whose clock is far from the median uses the median. See ADR 20.

const (
	// clockBytes is the size of a reading.
	clockBytes = 8
	// clockLifetime is for how many election timeouts a reading counts. It is repeated after one.
	clockLifetime = 120
	// maxWall bounds a reading, so that sums can't overflow. It is in the year 2116.
	maxWall = 1 << 62
)

// linkClock holds the clock readings of a control link.
type linkClock struct {
	// due is set if the peer is to get a reading. Any goroutine to the link's loop.
	due atomic.Bool
	// received is written by the receiver; any goroutine may read it.
	received atomic.Pointer[peerClock]
}

// peerClock is what is known of a peer's wall clock. It is immutable once it is shared.
type peerClock struct {
	// wall is the last reading, and tick is when it arrived.
	wall int64
	tick uint64
	// offset is the highest difference between a reading and this node's monotonic clock in the period that began at
	// since. previous is that of the period before. The highest counts, because a reading that was held up makes
	// the peer's clock look slow.
	offset, previous int64
	since            raft.Monotonic
}

// shareClock sends all peers a reading, once per election timeout. Ticker.
func (p *Links) shareClock(now uint64) {
	if now%max(1, p.node.ElectionTicks()) != 0 {
		return
	}
	for _, x := range p.table.Load().order {
		x.control.clock.due.Store(true)
		x.control.loop.Notify()
	}
}

// sendClock sends a reading if one is due, and reports whether it was. A link that is down drops it.
func (l *link) sendClock() bool {
	if !l.clock.due.Swap(false) {
		return false
	}
	l.sendBeat(beatClock, binary.LittleEndian.AppendUint64(nil, uint64(l.peers.node.Opts.Clock.Wall())))
	return true
}

// receiveClock keeps the reading that a node heartbeat has carried. Receiver.
func (p *Links) receiveClock(from raft.NodeID, reading []byte) {
	x := p.find(from)
	if x == nil || len(reading) != clockBytes {
		return
	}
	n := p.node
	now := n.Opts.Clock.Monotonic()
	wall := min(max(int64(binary.LittleEndian.Uint64(reading)), 0), maxWall)
	offset := wall - int64(now)
	c := &peerClock{wall: wall, tick: n.CurrentTick(), offset: offset, previous: offset, since: now}
	switch old := x.control.clock.received.Load(); {
	case old == nil:
	case now.Sub(old.since) < n.Opts.ElectionTimeout:
		c.offset = max(offset, old.offset)
		c.previous = old.previous
		c.since = old.since
	default:
		c.previous = old.offset
	}
	x.control.clock.received.Store(c)
}

// AgreedTime returns the time for a new entry. own is this node's wall clock, and last is the time of the log's last
// entry. Any goroutine.
func (p *Links) AgreedTime(own, last int64) int64 {
	now := int64(p.node.Opts.Clock.Monotonic())
	clocks := append(make([]int64, 0, 16), own)
	// No peer's clock is known to have passed reached.
	var reached int64
	for _, x := range p.table.Load().order {
		c := x.control.clock.received.Load()
		if c != nil && p.node.CurrentTick() <= c.tick+clockLifetime*p.node.ElectionTicks() {
			clocks = append(clocks, now+max(c.offset, c.previous))
			reached = max(reached, c.wall+int64(p.node.Opts.ElectionTimeout))
		}
	}
	median := medianTime(clocks, last)
	// A leap of this node's monotonic clock moves all estimates at once, and must not move the log's time.
	confirmed := min(median, reached)
	tolerance := int64(max(time.Second, 2*p.node.Opts.ElectionTimeout))
	if len(clocks) == 1 || (confirmed-tolerance <= own && own <= median+tolerance) {
		return own
	}
	return confirmed
}

// medianTime sorts clocks and returns their median. Of two in the middle it returns the one that is nearer to last,
// which the clocks had agreed on before. That is the earlier one, unless a clock has gone back.
func medianTime(clocks []int64, last int64) int64 {
	slices.Sort(clocks)
	earlier, later := clocks[(len(clocks)-1)/2], clocks[len(clocks)/2]
	if later-last < last-earlier {
		return later
	}
	return earlier
}
