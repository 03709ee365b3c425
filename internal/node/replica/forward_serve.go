package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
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
	replica *Replica
	node    raft.NodeID
	// boot and number identify the call there.
	boot, number uint64
	// batch is what is proposed, if it has several entries.
	batch *request.Batch
}

// call handles a call frame: a write for the leader, or an answer.
func (v inlet) call(from raft.NodeID, head, body []byte) error {
	h, err := decodeCallHead(head)
	if err != nil {
		return err
	}
	if h.kind == callRepair || h.kind == callRepairAnswer {
		v.node.snapshots.repairs.receive(from, h, body)
		return nil
	}
	r := v.node.Replica(h.group)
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
		if bodies, malformed = request.DecodeBodies(body); malformed != nil {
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
		c.Answer(model.Proposed{}, err)
	case h.kind == callFormat:
		r.submitFormat(binary.LittleEndian.Uint32(body), c)
	default:
		c.queue(h, r.Node.pendings.Get(raft.KindData, body, ledger.BodyChecksum(body)))
	}
	return nil
}

// queue queues a proposal for the caller.
func (c *remoteCaller) queue(h *callHead, p *request.Pending) {
	r := c.replica
	p.RemoteCaller, p.Batch = c, c.batch
	p.Order = h.order
	if (&Group{r}).checkAck(h.ack) == nil { // otherwise a quorum is enough, and the answer says so
		p.Ack = h.ack
	}
	wake, err := r.proposals.Push(p)
	if err != nil {
		p.Recycle()
		c.Answer(model.Proposed{}, err)
		return
	}
	if wake {
		r.raftLoop.work.Add(r)
	}
}

// Answer sends the outcome of a proposal to the node that forwarded it. Any goroutine; it does not
// block.
func (c *remoteCaller) Answer(out model.Proposed, err error) {
	h := callHead{kind: callDone, ack: out.Ack, group: c.replica.opts.ID, boot: c.boot, number: c.number, done: out}
	var body []byte
	if err == nil && c.batch != nil {
		body = c.batch.AppendPlaces(nil)
	}
	if err == nil && out.Result.Data != nil {
		if codec, ok := (&Group{c.replica}).Machine().(statemachine.ResultCodec); ok {
			body = codec.AppendResult(nil, out.Result.Data)
		} else {
			err = config.Uncertain(errNoCodec)
		}
	}
	if err != nil {
		var text string
		h.kind, text = encodeOutcome(err)
		body = []byte(text)
	}
	c.replica.Node.answerCall(c.node, h, body)
}

// answerCall queues an answer. If it can't be sent, the other node's connection is closed, so that
// its caller does not wait forever.
func (n *Runtime) answerCall(to raft.NodeID, h callHead, body []byte) {
	link := n.Links.CallLink(to)
	if link == nil {
		n.Links.Transport.Disconnect(to, transport.Bulk, transport.ErrNotConnected)
		return
	}
	switch {
	case link.HasRoomFor(len(body)):
	case h.kind == callRepairAnswer: // Its number is not that of a forwarded call. The peer asks again.
		body = nil
	default:
		h.kind, h.done, body = callUncertain, model.Proposed{}, []byte(errResultsQueued.Error())
	}
	link.PushCall(h.append(nil), body, nil)
}

// Origin implements request.Remote.
func (c *remoteCaller) Origin() (node raft.NodeID, boot uint64) { return c.node, c.boot }
