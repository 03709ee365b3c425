package links

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// link is the loop that sends one class of messages to one peer. It reads the entries that an
// append refers to from the ledger, and sends them as they are encoded there.
type link struct {
	peers *Links
	peer  raft.NodeID
	class transport.Class
	loop  *loop.Loop

	// heartbeatDue: the peer is to get a heartbeat. Ticker to the loop.
	heartbeatDue atomic.Bool
	// markDue is set if this node's mark (runs.Log) has to be sent to the peer. Any goroutine to the
	// loop.
	markDue atomic.Bool
	// markedAt is the tick at which the peer's last new mark arrived. Receiver.
	markedAt atomic.Uint64
	// cluster has the frames of the catalog loop, and clusterDue is set if there are any.
	cluster    loop.Mailbox[transport.Frame]
	clusterDue atomic.Bool
	ages       loop.Mailbox[outboundAges]
	// sentRecently: something was sent since the last heartbeat was due, which serves as one. Loop to
	// ticker.
	sentRecently atomic.Bool
	// arrival is about the opposite direction. Only bulk links use it.
	arrival arrival
	reach   linkReach
	clock   linkClock
	space   linkSpace
	pass    linkPass

	mu         sync.Mutex
	queue      []outbound
	spare      []outbound
	overflowed bool // messages were dropped since the last turn
	// onSent holds channels to close once everything that is in the queue now has been sent, or
	// dropped.
	onSent []chan<- struct{}
	// calls are the frames of forwarded writes, and callBytes is their size. Only bulk links have them.
	calls     []callFrame
	callBytes int

	// Only the loop touches these.
	frames []transport.Frame
	heads  [][]byte
	bodies [][]byte
	// loan is for the records in bodies.
	loan ledger.Loan
}

// outbound is a message to be sent.
type outbound struct {
	source  *Source
	message raft.Message
}

const (
	// linkMessages limits a link's queue. A core has far fewer messages in flight to a peer. Beyond
	// the limit, messages are dropped, as a network would drop them.
	linkMessages = 1 << 16
	// frameBytes is the size at which a frame of appends is closed.
	frameBytes = 1 << 20
	// frameMessages is the number of messages at which a frame is closed.
	frameMessages = 1024
)

func newLink(p *Links, peer raft.NodeID, class transport.Class) *link {
	l := &link{peers: p, peer: peer, class: class}
	l.loop = p.node.NewLoop(fmt.Sprintf("%s-%s", class, peer), process.DeviceStep, l.turn)
	return l
}

// classOf returns the class of connection for a message. Appends have their own, so that they don't
// delay heartbeats.
func classOf(m *raft.Message) transport.Class {
	if m.Type == raft.MsgAppend {
		return transport.Bulk
	}
	return transport.Control
}

func (l *link) push(o outbound) {
	l.mu.Lock()
	full := len(l.queue) >= linkMessages
	if full {
		l.overflowed = true
	} else {
		l.queue = append(l.queue, o)
	}
	l.mu.Unlock()
	l.loop.Notify()
	if full {
		l.peers.node.ReportDropped(l.peer, 1)
	}
}

func (l *link) turn() (more bool) {
	l.mu.Lock()
	batch := l.queue
	l.queue = l.spare[:0]
	l.spare = batch
	overflowed, onSent := l.overflowed, l.onSent
	l.overflowed, l.onSent = false, nil
	l.mu.Unlock()
	if overflowed {
		l.peers.events.Unreachable(l.peer)
	}
	if len(batch) > 0 {
		l.sentRecently.Store(true)
	}
	l.sendMark()
	l.sendReach()
	l.sendSpace()
	l.sendPass()
	l.sendClusterMessages()
	l.sendAges()
	sentClock := l.sendClock()
	l.sendHeartbeat(sentClock || len(batch) > 0)
	for len(batch) > 0 {
		n := l.fill(batch)
		if len(l.frames) > 0 {
			if err := l.peers.Transport.Send(l.peer, l.class, l.frames); err != nil {
				l.sendFailed(err)
				l.peers.node.ReportDropped(l.peer, len(batch)) // all that are left; some may have arrived
				break
			}
		}
		batch = batch[n:]
		l.loop.Step()
	}
	l.clear()
	more = l.sendCalls()
	for _, done := range onSent {
		close(done)
	}
	return more
}

// sent returns a channel that is closed when everything that is queued now has been sent or
// dropped. Any goroutine.
func (l *link) sent() <-chan struct{} {
	done := make(chan struct{})
	l.mu.Lock()
	l.onSent = append(l.onSent, done)
	l.mu.Unlock()
	l.loop.Notify()
	return done
}

// sendFailed tells the cores that what they sent is lost, if there was no connection. When one
// breaks, Disconnected tells them.
func (l *link) sendFailed(err error) {
	if l.class == transport.Bulk && errors.Is(err, transport.ErrNotConnected) {
		l.peers.events.Unreachable(l.peer)
	}
}

// sendBytes limits the bytes passed to the transport in one call.
const sendBytes = 8 << 20

// fill makes frames from the head of the batch and reports how many messages it used up.
func (l *link) fill(batch []outbound) (used int) {
	l.frames, l.bodies = l.frames[:0], l.bodies[:0]
	total, bytes, count, first := 0, 0, 0, 0
	head := l.head()
	seal := func() {
		if count > 0 {
			l.frames = append(l.frames,
				transport.Frame{Kind: transport.KindMessages, Head: head, Body: l.bodies[first:]})
			l.heads[len(l.frames)-1] = head
			total += bytes
		}
		bytes, count, first = 0, 0, len(l.bodies)
	}
	for used < len(batch) && total < sendBytes {
		o := &batch[used]
		used++
		if o.source.Events.Failed() && o.message.Type != raft.MsgTransfer {
			continue
		}
		size, ok := 0, true
		if o.message.Type == raft.MsgAppend && o.message.Last != o.message.Prev {
			size, ok = l.resolve(o)
		}
		if !ok {
			continue
		}
		head = raftwire.AppendMessage(head, o.source.Group, o.source.Fingerprint, &o.message, uint32(size))
		bytes, count = bytes+size, count+1
		if bytes >= frameBytes || count >= frameMessages {
			seal()
			head = l.head()
		}
	}
	seal()
	return used
}

// head returns a buffer for the next frame's head. Buffers are reused between turns.
func (l *link) head() []byte {
	if len(l.frames) < len(l.heads) {
		return l.heads[len(l.frames)][:0]
	}
	l.heads = append(l.heads, nil)
	return nil
}

// resolve reads from the ledger the entries that a message names. If the log has been truncated or
// trimmed since, it returns false, and the message is dropped. The core only estimates sizes, so
// the entries may be somewhat more than MaxAppendBytes, which the slack allows. If they are still
// more, the message is shortened, and the rest counts as lost.
func (l *link) resolve(o *outbound) (size int, ok bool) {
	before, last := len(l.bodies), o.message.Last
	slack := int(o.source.Ledger.MaxRecordSize()) + config.MaxAppendBytes
	bodies, got, size, err := o.source.Ledger.BorrowRecords(
		&l.loan, o.message.Prev, last, config.MaxAppendBytes+slack, l.bodies)
	if err != nil {
		l.bodies = bodies[:before]
		var corrupt *ledger.CorruptionError
		if errors.As(err, &corrupt) {
			o.source.Events.Unreadable(l.peer, corrupt, last.Index)
		} else {
			o.source.Events.AppendLost(l.peer)
		}
		return 0, false
	}
	// A read from disk stops at the end of a segment. Shortening the message there would make the
	// core send all later appends again.
	for got != last && size < 2*config.MaxAppendBytes {
		more, next, n, err := o.source.Ledger.BorrowRecords(&l.loan, got, last, 2*config.MaxAppendBytes-size, bodies)
		if err != nil {
			break // The next append begins there, and reports the error.
		}
		bodies, got = more, next
		size += n
	}
	if got != last {
		o.source.Events.AppendLost(l.peer)
	}
	l.bodies = bodies
	o.message.Last = got
	return size, true
}

// clear drops the frames' references, so that the memory can be freed.
func (l *link) clear() {
	l.loan.Return()
	clear(l.frames)
	clear(l.bodies[:cap(l.bodies)])
	l.bodies = l.bodies[:0]
	clear(l.spare)
}
