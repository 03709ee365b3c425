package links

import (
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node heartbeat may carry one piece of news about its sender, which a tag names
// (docs/internals/format/peer-protocol.md, "Node heartbeats").

// KindTaggedBeat is the kind of frame whose head is a beatTag and that tag's news.
const KindTaggedBeat uint8 = 10

// beatTag says what a node heartbeat carries.
type beatTag uint8

const (
	beatEmpty beatTag = iota
	beatMark
	beatClock
	beatSpace
	beatReach
)

// sendBeat sends a node heartbeat. A link that is down drops it.
func (l *link) sendBeat(tag beatTag, news []byte) {
	frame := transport.Frame{Kind: KindTaggedBeat, Head: append([]byte{byte(tag)}, news...)}
	_ = l.peers.Transport.Send(l.peer, l.class, []transport.Frame{frame})
}

// ReceiveBeat passes on the news of a node heartbeat. It ignores an unknown tag, which a later release may send.
// Receiver.
func (p *Links) ReceiveBeat(from raft.NodeID, kind uint8, head []byte) {
	var tag beatTag
	var news []byte
	if kind == transport.KindBeat {
		tag, news = parseUntaggedBeat(head)
	} else if len(head) > 0 {
		tag, news = beatTag(head[0]), head[1:]
	}
	switch tag {
	case beatMark:
		p.receiveMark(from, news)
	case beatClock:
		p.receiveClock(from, news)
	case beatSpace:
		p.receiveSpace(from, news)
	case beatReach:
		p.receiveReach(from, news)
	}
}

// parseUntaggedBeat tells the news of a heartbeat without a tag apart by their length. A report follows an empty mark.
// Release 0.12 sends this form on a link whose handshake it has not recorded yet.
func parseUntaggedBeat(head []byte) (beatTag, []byte) {
	const markBytes = len(transport.Mark{})
	switch size := len(head); {
	case size == spaceBytes:
		return beatSpace, head
	case size == clockBytes:
		return beatClock, head
	case size == markBytes:
		return beatMark, head
	case size > markBytes:
		return beatReach, head[markBytes:]
	}
	return beatEmpty, nil
}

// heartbeat sends every peer a heartbeat, and checks which peers have sent none. Ticker.
func (p *Links) heartbeat(now uint64) {
	o := &p.node.Opts
	every := max(1, uint64(o.HeartbeatInterval/o.TickInterval))
	if now%every != 0 {
		return
	}
	for _, x := range p.table.Load().order {
		x.control.heartbeat() // Even if no group goes quiet: AwaitMembers needs followers to hear each other.
	}
	timeout := uint64(o.LeaderTimeout / o.TickInterval)
	for _, x := range p.table.Load().order {
		dead := x.lastContact.Load()+timeout < now
		if was := x.dead.Swap(dead); dead && !was {
			p.events.Died(x.id)
		}
	}
	p.shareReach(now)
}

// Dead reports whether a node has been silent for a LeaderTimeout. Any goroutine.
func (p *Links) Dead(id raft.NodeID) bool {
	x := p.find(id)
	return x != nil && x.dead.Load()
}

// heartbeat has the link send a heartbeat, unless something was sent since the last one was due.
// Ticker.
func (l *link) heartbeat() {
	if !l.sentRecently.Swap(false) {
		l.heartbeatDue.Store(true)
		l.loop.Notify()
	}
}

// sendHeartbeat sends a heartbeat if one is due and nothing else is about to be sent. A link that
// is down needs none.
func (l *link) sendHeartbeat(busy bool) {
	if l.heartbeatDue.Swap(false) && !busy {
		l.sendBeat(beatEmpty, nil)
	}
}
