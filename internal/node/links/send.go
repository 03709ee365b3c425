package links

import (
	"encoding/binary"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// SendMessage queues a message to its peer. It drops one for any other node. Any goroutine.
func (p *Links) SendMessage(from *Source, m *raft.Message) {
	x := p.find(m.To)
	switch {
	case x == nil:
	case classOf(m) == transport.Bulk:
		x.bulk.push(outbound{from, *m})
	default:
		if m.Type == raft.MsgPreVoteResp || m.Type == raft.MsgVoteResp {
			x.control.clock.due.Store(true) // A leader needs its voters' clocks for its first entry.
		}
		x.control.push(outbound{from, *m})
	}
}

// AwaitSent blocks until the control links have sent or dropped all that is queued now, or until the timeout.
func (p *Links) AwaitSent(timeout <-chan time.Time) {
	for _, x := range p.table.Load().order {
		select {
		case <-x.control.sent():
		case <-timeout:
			return
		}
	}
}

const (
	// KindCluster is the kind of frame that belongs to the layer above.
	KindCluster uint8 = 5
	// MaxClusterMessages bounds the messages that wait in one queue. A sender repeats its question.
	MaxClusterMessages = 2 * catalog.MaxNodes
)

// SendClusterFrame sends a frame that the peer passes to the layer above its replicas. It may be dropped.
func (p *Links) SendClusterFrame(to raft.NodeID, head []byte) {
	if x := p.find(to); x != nil {
		x.control.cluster.PushBelow(MaxClusterMessages, transport.Frame{Kind: KindCluster, Head: head})
		x.control.clusterDue.Store(true)
		x.control.loop.Notify()
	}
}

// sendClusterMessages sends what SendClusterFrame has queued.
func (l *link) sendClusterMessages() {
	if !l.clusterDue.Swap(false) {
		return
	}
	if frames := l.cluster.Take(); len(frames) > 0 {
		_ = l.peers.Transport.Send(l.peer, l.class, frames)
	}
}

// KindAges is the kind of frame that carries a group's ages. Its head is the group's ID.
const KindAges uint8 = 6

// outboundAges are encoded ages in a link's queue.
type outboundAges struct {
	source  *Source
	encoded []byte
}

// SendAges queues a replica's encoded ages to a peer. Any goroutine.
func (p *Links) SendAges(from *Source, to raft.NodeID, encoded []byte) {
	if x := p.find(to); x != nil {
		x.control.ages.PushBelow(linkMessages, outboundAges{from, encoded})
		x.control.loop.Notify()
	}
}

// sendAges sends what SendAges has queued.
func (l *link) sendAges() {
	for _, o := range l.ages.Take() {
		head := binary.LittleEndian.AppendUint64(nil, uint64(o.source.Group))
		frame := transport.Frame{Kind: KindAges, Head: head, Body: [][]byte{o.encoded}}
		if l.peers.Transport.Send(l.peer, l.class, []transport.Frame{frame}) != nil {
			o.source.Events.AgesLost(l.peer)
		}
	}
}
