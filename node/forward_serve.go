package node

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// errNoCodec and errResultsQueued are reasons why the result of an applied write is not sent.
var (
	errNoCodec       = errors.New("the write was applied, but the machine's result can't be sent to another node")
	errResultsQueued = errors.New("the write was applied, but too many results are waiting to be sent")
)

// remoteCaller is a caller on another node that waits for the outcome of a forwarded proposal.
type remoteCaller struct {
	replica *replica
	node    raft.NodeID
	// boot and number identify the call there.
	boot, number uint64
	// batch is what is proposed, if it has several entries.
	batch *batch
}

// call handles a call frame: a write for the leader, or an answer.
func (v receiver) call(from raft.NodeID, head, body []byte) error {
	h, err := decodeCallHead(head)
	if err != nil {
		return err
	}
	if h.kind == callRepair || h.kind == callRepairAnswer {
		v.node.snapshots.repairs.receive(from, h, body)
		return nil
	}
	r := v.node.replica(h.group)
	isRequest := h.kind == callPropose || h.kind == callFormat || h.kind == callBatch || h.kind == callChange ||
		h.kind == callTrim || h.kind == callCopy
	switch {
	case r == nil && isRequest:
		v.node.answerCall(from, callHead{kind: callNotLeader, group: h.group, boot: h.boot, number: h.number}, nil)
	case isRequest:
		return (&remoteCaller{replica: r, node: from, boot: h.boot, number: h.number}).serve(&h, body)
	case r != nil:
		r.calls.handleAnswer(from, &h, body)
	}
	return nil
}

// serve proposes what another node has forwarded. It fails if the call is malformed. Receiver.
func (c *remoteCaller) serve(h *callHead, body []byte) (malformed error) {
	r, g := c.replica, &Group{c.replica}
	var bodies [][]byte
	switch {
	case h.kind == callChange:
		return c.changeMembers(h, body)
	case h.kind == callTrim:
		return c.trim(h, body)
	case h.kind == callCopy:
		return c.copyLog(h, body)
	case h.kind == callFormat && len(body) != 4:
		return fmt.Errorf("a call: expected a format of 4 bytes, found %d", len(body))
	case h.kind == callBatch:
		if bodies, malformed = decodeBodies(body); malformed != nil {
			return malformed
		}
		body = nil
	}
	err := g.checkSize(len(body))
	if !r.isSameGroup(c.node, h.fingerprint) {
		err = &raft.NotLeaderError{}
	} else if h.kind == callBatch {
		c.batch, err = g.newBatch(bodies)
	}
	if err == nil {
		err = g.mayPropose()
	}
	if err == nil && h.kind != callFormat {
		err = r.checkFence()
	}
	switch {
	case err != nil:
		c.answer(Proposed{}, err)
	case h.kind == callFormat:
		r.submitFormat(binary.LittleEndian.Uint32(body), c)
	default:
		c.queue(h, r.node.newPending(raft.KindData, body, ledger.BodyChecksum(body)))
	}
	return nil
}

// queue queues a proposal for the caller.
func (c *remoteCaller) queue(h *callHead, p *Pending) {
	r := c.replica
	p.remoteCaller, p.batch = c, c.batch
	p.order = h.order
	if (&Group{r}).checkAck(h.ack) == nil { // otherwise a quorum is enough, and the answer says so
		p.ack = h.ack
	}
	wake, err := r.proposals.push(p)
	if err != nil {
		p.recycle()
		c.answer(Proposed{}, err)
		return
	}
	if wake {
		r.owner.work.add(r)
	}
}

// answer sends the outcome of a proposal to the node that forwarded it. Any goroutine; it does not
// block.
func (c *remoteCaller) answer(out Proposed, err error) {
	h := callHead{kind: callDone, ack: out.Ack, group: c.replica.opts.ID, boot: c.boot, number: c.number, done: out}
	var body []byte
	if err == nil && c.batch != nil {
		body = c.batch.appendPlaces(nil)
	}
	if err == nil && out.Result.Data != nil {
		if codec, ok := (&Group{c.replica}).Machine().(statemachine.ResultCodec); ok {
			body = codec.AppendResult(nil, out.Result.Data)
		} else {
			err = uncertain(errNoCodec)
		}
	}
	if err != nil {
		var text string
		h.kind, text = encodeOutcome(err)
		body = []byte(text)
	}
	c.replica.node.answerCall(c.node, h, body)
}

// answerCall queues an answer. If it can't be sent, the other node's connection is closed, so that
// its caller does not wait forever.
func (n *Node) answerCall(to raft.NodeID, h callHead, body []byte) {
	peer := n.peers.find(to)
	if peer == nil {
		n.transport.Disconnect(to, transport.Bulk, transport.ErrNotConnected)
		return
	}
	switch {
	case peer.bulk.hasRoomFor(len(body)):
	case h.kind == callRepairAnswer: // Its number is not that of a forwarded call. The peer asks again.
		body = nil
	default:
		h.kind, h.done, body = callUncertain, Proposed{}, []byte(errResultsQueued.Error())
	}
	peer.bulk.pushCall(callFrame{
		frame: transport.Frame{Kind: transport.KindCall, Head: h.append(nil), Body: [][]byte{body}},
	})
}

// callFrame is a frame of a call in the queue of a link.
type callFrame struct {
	frame transport.Frame
	// call is the local call that the frame carries, or nil if the frame is an answer.
	call *call
}

// maxAnswerBytes bounds the results that wait for a link, in bytes.
const maxAnswerBytes = 32 << 20

// hasRoomFor reports whether a result of this size may be queued on the link. Short results always
// may, since there are no more of them than calls.
func (l *link) hasRoomFor(bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes <= pendingCost || l.callBytes+bytes <= maxAnswerBytes
}

func (l *link) pushCall(f callFrame) {
	l.mu.Lock()
	l.calls = append(l.calls, f)
	l.callBytes += len(f.frame.Body[0])
	l.mu.Unlock()
	l.loop.notify()
}

// sendCalls sends the queued call frames, about frameBytes at a time, so that appends are not
// delayed for long.
func (l *link) sendCalls() (more bool) {
	l.mu.Lock()
	taken, bytes := 0, 0
	for taken < len(l.calls) && bytes < frameBytes {
		bytes += callHeadSize + len(l.calls[taken].frame.Body[0])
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
		if c := batch[i].call; c == nil || c.replica.calls.markSent(c) {
			frames = append(frames, batch[i].frame)
			answers = answers || c == nil
		}
	}
	if len(frames) == 0 {
		return more
	}
	err := l.node.transport.Send(l.peer, l.class, frames)
	if err == nil {
		clear(batch)
		return more
	}
	if errors.Is(err, transport.ErrNotConnected) || errors.Is(err, transport.ErrClosed) {
		for i := range batch {
			if c := batch[i].call; c != nil {
				c.failUnsent()
			}
		}
	} else {
		l.node.failSentCalls(l.peer)
	}
	if answers {
		l.node.transport.Disconnect(l.peer, transport.Bulk, err)
	}
	clear(batch)
	return more
}
