package transport

import (
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Delivered returns a counter that rises, up to five times a second, while the peer is receiving a large amount of
// data on this node's Bulk or Image connection. Only a change of the value has a meaning. Delivered does not block.
//
// Delivered is exported for LedgerKV's own packages. Applications don't need it.
func (t *TCP) Delivered(peer raft.NodeID) uint64 {
	links := *t.links.Load()
	var sum uint64
	for _, class := range [...]Class{Bulk, Image} {
		if l := links[linkKey{peer, class}]; l != nil {
			sum += l.delivered.Load()
		}
	}
	return sum
}

// RoundTrip returns the shortest time that the peer took to answer one of the last eight pings on the Control
// connection. It returns 0 if that connection is down, or until the first answer. RoundTrip does not block.
//
// RoundTrip is exported for LedgerKV's own packages. Applications don't need it.
func (t *TCP) RoundTrip(peer raft.NodeID) time.Duration {
	l := (*t.links.Load())[linkKey{peer, Control}]
	if l == nil {
		return 0
	}
	o := l.up.Load()
	if o == nil {
		return 0
	}
	return time.Duration(o.roundTrips.shortest.Load())
}

// roundTrips keeps the minimum of the recent round trips, which a pause of either process does not raise.
type roundTrips struct {
	// shortest is a time.Duration. Any goroutine may read it.
	shortest atomic.Int64
	// Only the goroutine that reads the pongs touches the rest.
	recent [8]time.Duration
	count  int
}

func (r *roundTrips) add(d time.Duration) {
	r.recent[r.count%len(r.recent)] = max(d, 1)
	r.count++
	r.shortest.Store(int64(slices.Min(r.recent[:min(r.count, len(r.recent))])))
}

const (
	// progressInterval is the least time between two progress reports.
	progressInterval = 200 * time.Millisecond
	// progressBytes is the least data that is reported. Pings and empty appends must not look like a transfer.
	progressBytes = 2 << 10
)

// progressReporter tells the sender that its bytes arrive, with pongs that no ping has asked for. On a slow link, a
// frame or a ping can wait behind earlier data for longer than any timeout. Every release accepts such pongs.
type progressReporter struct {
	conn    net.Conn
	timeout time.Duration
	// interval is the least time between two reports, or 0 if there are none.
	interval time.Duration
	// unreported is the number of bytes read since the last pong, which was sent at reportedAt.
	unreported int
	reportedAt time.Time
	// arriving tells this node's handler of each report. It may be nil.
	arriving func()
}

// arrivals is a Handler that wants to know that a peer's data is arriving, before a frame is complete.
type arrivals interface {
	Arriving(from raft.NodeID, c Class)
}

// start enables the reports for a connection that has completed its handshake.
func (p *progressReporter) start(from raft.NodeID, c Class, handler Handler) {
	if c == Control {
		return // Each pong must answer a ping, to measure the round trip.
	}
	p.interval = min(progressInterval, p.timeout/4)
	p.reportedAt = time.Now()
	if h, ok := handler.(arrivals); ok {
		p.arriving = func() { h.Arriving(from, c) }
	}
}

// pong tells the sender that this node is reading.
func (p *progressReporter) pong(now time.Time) error {
	p.unreported = 0
	p.reportedAt = now
	return writeFrame(p.conn, kindPong, nil, now.Add(p.timeout))
}

// reportIfDue sends a pong if enough data has arrived, and enough time has passed, since the last one.
func (p *progressReporter) reportIfDue(now time.Time) {
	if p.interval == 0 || p.unreported < progressBytes || now.Sub(p.reportedAt) < p.interval {
		return
	}
	if p.arriving != nil {
		p.arriving()
	}
	if err := p.pong(now); err != nil {
		p.interval = 0 // The frames that a closing peer has sent can still be read.
	}
}
