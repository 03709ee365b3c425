package links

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

// Delivered returns a counter that changes while a peer is receiving this node's appends or snapshots. Any goroutine.
func (p *Links) Delivered(peer raft.NodeID) uint64 {
	if t, ok := p.Transport.(deliveryCounter); ok {
		return t.Delivered(peer)
	}
	return 0
}

// RoundTrip returns the shortest recent round trip to a peer, or 0 if it is unknown. Any goroutine.
func (p *Links) RoundTrip(peer raft.NodeID) time.Duration {
	if t, ok := p.Transport.(roundTripMeter); ok {
		return t.RoundTrip(peer)
	}
	return 0
}

// LongestRoundTrip returns the round trip to the most distant peer, or 0 if none is known. Any goroutine.
func (p *Links) LongestRoundTrip() (longest time.Duration) {
	for _, x := range p.table.Load().order {
		longest = max(longest, p.RoundTrip(x.id))
	}
	return longest
}

// arrivalMemory is how long a connection counts as busy after the transport has last reported its progress. It
// covers TCP's pauses after lost packets.
const arrivalMemory = 2 * time.Second

// MaxSlowAnswer limits the wait for an answer while data keeps arriving, as that data may be something else.
// A MiB takes this long at 140 kbit/s.
const MaxSlowAnswer = time.Minute

// arrival records that a peer's data is arriving on one connection, even if no frame is complete. Any goroutine.
type arrival struct{ until atomic.Int64 }

func (a *arrival) note(now raft.Monotonic) { a.until.Store(int64(now.Add(arrivalMemory))) }

func (a *arrival) isRecent(now raft.Monotonic) bool { return int64(now) < a.until.Load() }

// ReceivesBulk reports whether a peer's appends, calls or answers are arriving. Any goroutine.
func (p *Links) ReceivesBulk(from raft.NodeID) bool {
	x := p.find(from)
	return x != nil && x.bulk.arrival.isRecent(p.node.Opts.Clock.Monotonic())
}

// AwaitingAnswer returns a context that times out after timeout, or later while the peer's data is arriving.
func (p *Links) AwaitingAnswer(ctx context.Context, from raft.NodeID, timeout time.Duration) (context.Context, func()) {
	ctx, stop := context.WithTimeout(ctx, MaxSlowAnswer)
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for clock.Sleep(ctx, timeout) == nil {
			if !p.ReceivesBulk(from) {
				cancel(context.DeadlineExceeded)
			}
		}
	})
	return ctx, func() {
		stop()
		watcher.Wait()
	}
}

// NoteArriving records that the transport is reading a large amount of data from a peer. Receiver.
func (p *Links) NoteArriving(from raft.NodeID, c transport.Class) {
	x := p.find(from)
	switch now := p.node.Opts.Clock.Monotonic(); {
	case x == nil:
	case c == transport.Image:
		x.snapshots.arrival.note(now)
	default:
		x.bulk.arrival.note(now)
	}
}

// ReceivesSnapshot reports whether a peer's snapshot is arriving. Any goroutine.
func (p *Links) ReceivesSnapshot(from raft.NodeID) bool {
	x := p.find(from)
	return x != nil && x.snapshots.arrival.isRecent(p.node.Opts.Clock.Monotonic())
}
