package links

import (
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// snapshotLink is the loop that sends one peer the frames of snapshots, in order. A slow peer must
// not hold up the snapshots loop, which serves all groups.
type snapshotLink struct {
	peers *Links
	peer  raft.NodeID
	loop  *loop.Loop
	// arrival is about the opposite direction.
	arrival arrival

	mu sync.Mutex
	// queue holds the frames that have not been sent yet, including those being sent. It needs no
	// limit: no chunks are added while it isn't empty (HasSnapshotFrames), other frames are small, and
	// the transport disconnects a peer that reads nothing.
	queue []transport.Frame
}

func newSnapshotLink(p *Links, peer raft.NodeID) *snapshotLink {
	l := &snapshotLink{peers: p, peer: peer}
	l.loop = p.node.NewLoop(fmt.Sprintf("%s-%s", transport.Image, peer), process.DeviceStep, l.turn)
	return l
}

func (l *snapshotLink) push(f transport.Frame) {
	l.mu.Lock()
	l.queue = append(l.queue, f)
	l.mu.Unlock()
	l.loop.Notify()
}

// maxQueuedReports is the length of the queue from which reports are dropped.
const maxQueuedReports = 1024

// pushReport drops the frame if the peer is slow, because the next report replaces it.
func (l *snapshotLink) pushReport(f transport.Frame) {
	l.mu.Lock()
	if len(l.queue) < maxQueuedReports {
		l.queue = append(l.queue, f)
	}
	l.mu.Unlock()
	l.loop.Notify()
}

func (l *snapshotLink) turn() (more bool) {
	l.mu.Lock()
	frames := l.queue
	l.mu.Unlock()
	if len(frames) == 0 {
		return false
	}
	if err := l.peers.Transport.Send(l.peer, transport.Image, frames); err != nil {
		l.peers.events.SnapshotFramesLost(l.peer)
	}
	l.mu.Lock()
	l.queue = slices.Delete(l.queue, 0, len(frames))
	more = len(l.queue) > 0
	l.mu.Unlock()
	l.peers.events.SnapshotFramesSent()
	return more
}

// SendSnapshotFrame queues a frame of the snapshot connection. It returns false if the node is not a peer.
func (p *Links) SendSnapshotFrame(to raft.NodeID, f transport.Frame) bool {
	x := p.find(to)
	if x != nil {
		x.snapshots.push(f)
	}
	return x != nil
}

// SendReport is SendSnapshotFrame for a frame that the next one replaces, and that may therefore be dropped.
func (p *Links) SendReport(to raft.NodeID, f transport.Frame) {
	if x := p.find(to); x != nil {
		x.snapshots.pushReport(f)
	}
}

// HasSnapshotFrames reports whether frames wait to be sent on a peer's snapshot connection.
func (p *Links) HasSnapshotFrames(peer raft.NodeID) bool {
	x := p.find(peer)
	if x == nil {
		return false
	}
	x.snapshots.mu.Lock()
	defer x.snapshots.mu.Unlock()
	return len(x.snapshots.queue) > 0
}
