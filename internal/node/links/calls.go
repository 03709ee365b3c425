package links

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// callFrame is a frame of a call in the queue of a link.
type callFrame struct {
	frame transport.Frame
	// call is the local call that the frame carries, or nil if the frame is an answer.
	call Call
}

// maxAnswerBytes bounds the results that wait for a link, in bytes.
const maxAnswerBytes = 32 << 20

// HasRoomFor reports whether a result of this size may be queued on the link. Short results always
// may, since there are no more of them than calls.
func (l *link) HasRoomFor(bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes <= shortAnswerBytes || l.callBytes+bytes <= maxAnswerBytes
}

// PushCall queues a frame for a call, or for an answer if call is nil. Any goroutine.
func (l *link) PushCall(head, body []byte, call Call) {
	f := callFrame{frame: transport.Frame{Kind: transport.KindCall, Head: head, Body: [][]byte{body}}, call: call}
	l.mu.Lock()
	l.calls = append(l.calls, f)
	l.callBytes += len(f.frame.Body[0])
	l.mu.Unlock()
	l.loop.Notify()
}

// sendCalls sends the queued call frames, about frameBytes at a time, so that appends are not
// delayed for long.
func (l *link) sendCalls() (more bool) {
	l.mu.Lock()
	taken, bytes := 0, 0
	for taken < len(l.calls) && bytes < frameBytes {
		bytes += callOverhead + len(l.calls[taken].frame.Body[0])
		l.callBytes -= len(l.calls[taken].frame.Body[0])
		taken++
	}
	batch := l.calls[:taken:taken]
	if l.calls = l.calls[taken:]; len(l.calls) == 0 {
		l.calls = nil
	}
	more = len(l.calls) > 0
	l.mu.Unlock()
	if taken == 0 {
		return false
	}
	frames, answers := make([]transport.Frame, 0, taken), false
	for i := range batch {
		if c := batch[i].call; c == nil || c.MarkSent() {
			frames = append(frames, batch[i].frame)
			answers = answers || c == nil
		}
	}
	if len(frames) == 0 {
		return more
	}
	err := l.peers.Transport.Send(l.peer, l.class, frames)
	if err == nil {
		clear(batch)
		return more
	}
	if errors.Is(err, transport.ErrNotConnected) || errors.Is(err, transport.ErrClosed) {
		for i := range batch {
			if c := batch[i].call; c != nil {
				c.FailUnsent()
			}
		}
	} else {
		l.peers.events.CallsLost(l.peer)
	}
	if answers {
		l.peers.Transport.Disconnect(l.peer, transport.Bulk, err)
	}
	clear(batch)
	return more
}

const (
	// shortAnswerBytes is the size up to which an answer is always queued.
	shortAnswerBytes = 128
	// callOverhead is what a call counts in a frame besides its body.
	callOverhead = 32
)

// Call is a call whose frame waits in a link's queue. Its methods are called on the link's loop.
type Call interface {
	// MarkSent is called just before the frame is sent. If it returns false, the frame is dropped.
	MarkSent() bool
	// FailUnsent says that the frame has certainly not left this node.
	FailUnsent()
}

// CallLink returns the link that carries calls and answers to a node, or nil if that is not a peer.
func (p *Links) CallLink(to raft.NodeID) *link {
	if x := p.find(to); x != nil {
		return x.bulk
	}
	return nil
}
