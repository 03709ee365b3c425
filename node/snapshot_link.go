package node

import (
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// snapshotLink is the loop that sends one peer the frames of snapshots, in order. A slow peer must
// not hold up the snapshots loop, which serves all groups.
type snapshotLink struct {
	node *Node
	peer raft.NodeID
	loop *Loop
	// arrival is about the opposite direction.
	arrival arrival

	mu sync.Mutex
	// queue holds the frames that have not been sent yet, including those being sent. It needs no
	// limit: no chunks are added while it isn't empty (snapshots.busy), other frames are small, and
	// the transport disconnects a peer that reads nothing.
	queue []transport.Frame
}

func newSnapshotLink(n *Node, peer raft.NodeID) *snapshotLink {
	l := &snapshotLink{node: n, peer: peer}
	l.loop = n.newLoop(fmt.Sprintf("%s-%s", transport.Image, peer), deviceStep, l.turn)
	return l
}

func (l *snapshotLink) push(f transport.Frame) {
	l.mu.Lock()
	l.queue = append(l.queue, f)
	l.mu.Unlock()
	l.loop.notify()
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
	l.loop.notify()
}

func (l *snapshotLink) turn() (more bool) {
	l.mu.Lock()
	frames := l.queue
	l.mu.Unlock()
	if len(frames) == 0 {
		return false
	}
	if err := l.node.transport.Send(l.peer, transport.Image, frames); err != nil {
		l.node.snapshots.disconnected(l.peer)
	}
	l.mu.Lock()
	l.queue = slices.Delete(l.queue, 0, len(frames))
	more = len(l.queue) > 0
	l.mu.Unlock()
	l.node.snapshots.loop.notify() // it sends no more chunks while this queue has any
	return more
}

// busy reports whether frames for a peer are waiting to be sent. Snapshots loop.
func (m *snapshots) busy(peer raft.NodeID) bool {
	p := m.node.peers.find(peer)
	if p == nil {
		return false
	}
	p.snapshots.mu.Lock()
	defer p.snapshots.mu.Unlock()
	return len(p.snapshots.queue) > 0
}

// send queues a frame of the snapshot connection. If the node is not a peer, its transfers are
// cancelled as after a broken connection. Snapshots loop.
func (m *snapshots) send(f transfer.Frame) {
	if p := m.node.peers.find(f.To); p != nil {
		p.snapshots.push(transport.Frame{Kind: transport.KindImage, Head: f.Head, Body: [][]byte{f.Body}})
	} else {
		m.disconnected(f.To)
	}
}
