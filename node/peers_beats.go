package node

import (
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node heartbeat may carry one piece of news about its sender, which a tag names
// (docs/internals/format/peer-protocol.md, "Node heartbeats").

// kindTaggedBeat is the kind of frame whose head is a beatTag and that tag's news.
const kindTaggedBeat uint8 = 10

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
	frame := transport.Frame{Kind: kindTaggedBeat, Head: append([]byte{byte(tag)}, news...)}
	// Every peer reads the untagged form, so it also serves a link whose handshake is not recorded yet.
	if l.node.announcedProtocol(l.peer) < taggedBeatProtocol {
		frame = transport.Frame{Kind: transport.KindBeat, Head: untaggedBeat(tag, news)}
	}
	_ = l.node.transport.Send(l.peer, l.class, []transport.Frame{frame})
}

// receiveBeat passes on the news of a node heartbeat. It ignores an unknown tag, which a later release may send.
// Receiver.
func (p *peers) receiveBeat(from raft.NodeID, kind uint8, head []byte) {
	var tag beatTag
	var news []byte
	if kind == transport.KindBeat {
		tag, news = parseUntaggedBeat(head)
	} else if len(head) > 0 {
		tag, news = beatTag(head[0]), head[1:]
	}
	switch tag {
	case beatMark:
		p.node.runs.receive(from, news)
	case beatClock:
		p.receiveClock(from, news)
	case beatSpace:
		p.receiveSpace(from, news)
	case beatReach:
		p.receiveReach(from, news)
	}
}

// untaggedBeat returns the head of a heartbeat for release 0.11, which tells the news apart by their length.
func untaggedBeat(tag beatTag, news []byte) []byte {
	if tag == beatReach { // An empty mark makes it the longest.
		return append(make([]byte, len(transport.Mark{})), news...)
	}
	return news
}

// parseUntaggedBeat is the inverse of untaggedBeat.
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
