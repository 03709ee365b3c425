package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// deliveryCounter is a transport that knows whether a peer is receiving this node's appends or snapshots.
type deliveryCounter interface {
	Delivered(peer raft.NodeID) uint64
}

// roundTripMeter is a transport that measures round trips.
type roundTripMeter interface {
	RoundTrip(peer raft.NodeID) time.Duration
}

// delivered returns a counter that changes while a peer is receiving this node's appends or snapshots. Any goroutine.
func (n *Node) delivered(peer raft.NodeID) uint64 {
	if t, ok := n.transport.(deliveryCounter); ok {
		return t.Delivered(peer)
	}
	return 0
}

// roundTrip returns the shortest recent round trip to a peer, or 0 if it is unknown. Any goroutine.
func (n *Node) roundTrip(peer raft.NodeID) time.Duration {
	if t, ok := n.transport.(roundTripMeter); ok {
		return t.RoundTrip(peer)
	}
	return 0
}

// noteDelivery tells a leader's core if a peer has received more bytes since its previous answer to a heartbeat.
func (d *driver) noteDelivery(peer raft.NodeID) {
	if !d.leading || raft.Index(d.progress.commit.load()) >= d.ledger.Last().Index {
		clear(d.delivered) // An old count would make bytes look recent that arrived long ago.
		return
	}
	count := d.r.node.delivered(peer)
	if before, known := d.delivered[peer]; known && count != before {
		d.core.Receiving(peer)
	}
	if d.delivered == nil {
		d.delivered = map[raft.NodeID]uint64{}
	}
	d.delivered[peer] = count
}

// longestRoundTrip returns the round trip to the most distant peer, or 0 if none is known. Any goroutine.
func (n *Node) longestRoundTrip() (longest time.Duration) {
	for _, p := range n.peers.table.Load().order {
		longest = max(longest, n.roundTrip(p.id))
	}
	return longest
}

// arrivalMemory is how long a connection counts as busy after the transport has last reported its progress. It
// covers TCP's pauses after lost packets.
const arrivalMemory = 2 * time.Second

// maxSlowAnswer limits the wait for an answer while data keeps arriving, as that data may be something else.
// A MiB takes this long at 140 kbit/s.
const maxSlowAnswer = time.Minute

// arrival records that a peer's data is arriving on one connection, even if no frame is complete. Any goroutine.
type arrival struct{ until atomic.Int64 }

func (a *arrival) note(now raft.Monotonic) { a.until.Store(int64(now.Add(arrivalMemory))) }

func (a *arrival) isRecent(now raft.Monotonic) bool { return int64(now) < a.until.Load() }

// Arriving is called by the TCP transport, several times a second, while it reads a large amount of data from a peer.
func (v receiver) Arriving(from raft.NodeID, c transport.Class) {
	p := v.node.peers.find(from)
	switch now := v.node.opts.Clock.Monotonic(); {
	case p == nil:
	case c == transport.Image:
		p.snapshots.arrival.note(now)
	default:
		p.bulk.arrival.note(now)
	}
}

// receivesBulk reports whether a peer's appends, calls or answers are arriving. Any goroutine.
func (n *Node) receivesBulk(from raft.NodeID) bool {
	p := n.peers.find(from)
	return p != nil && p.bulk.arrival.isRecent(n.opts.Clock.Monotonic())
}

// Arriving reports whether a peer's snapshot is arriving. Any goroutine.
func (m *snapshots) Arriving(from raft.NodeID) bool {
	n := m.node
	p := n.peers.find(from)
	return p != nil && p.snapshots.arrival.isRecent(n.opts.Clock.Monotonic())
}

// awaitingAnswer returns a context that times out after timeout, or later while the peer's data is arriving.
func (n *Node) awaitingAnswer(ctx context.Context, from raft.NodeID, timeout time.Duration) (context.Context, func()) {
	ctx, stop := context.WithTimeout(ctx, maxSlowAnswer)
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for clock.Sleep(ctx, timeout) == nil {
			if !n.receivesBulk(from) {
				cancel(context.DeadlineExceeded)
			}
		}
	})
	return ctx, func() {
		stop()
		watcher.Wait()
	}
}
