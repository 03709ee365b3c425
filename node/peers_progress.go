package node

import (
	"time"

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
