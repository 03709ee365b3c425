package replica

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A replica that does not lead forwards writes to the leader. Each is a remote call on the bulk
// connection; the core takes no part in it.
//
//  1. The replica sends the entry's body to the leader.
//  2. The leader proposes the entry, and answers when it has applied it (forward_serve.go).
//  3. The replica tells its caller when it has applied the entry itself, so that a read here
//     shows it.
//
// If the call was never sent, or the leader refused it, nothing was done, and the next leader is
// asked. If the connection breaks after it was sent, or the leader is lost and does not answer
// (leader_loss.go), the outcome is unknown.

// errCallLost is the reason why a call's outcome is unknown.
var errCallLost = errors.New("the connection with the leader broke before it answered")

// mayRetry reports whether nothing was done because no leader took the write, and another attempt
// may find one.
func (g *Group) mayRetry(err error) bool {
	if err == nil || errors.Is(err, config.ErrUncertain) {
		return false
	}
	var elsewhere *raft.NotLeaderError
	if errors.As(err, &elsewhere) {
		leader := elsewhere.Leader
		return leader == raft.None || leader == g.r.Node.ID() || !g.r.Node.Links.HasLink(leader) ||
			g.r.calls.canForwardTo(leader)
	}
	return errors.Is(err, config.ErrNotAdmitted)
}

// leaderFor returns the leader to which to forward a write that this replica has refused, or an
// error if there is none.
func (g *Group) leaderFor(refusal error) (raft.NodeID, error) {
	var elsewhere *raft.NotLeaderError
	if !errors.As(refusal, &elsewhere) || elsewhere.Leader == g.r.Node.ID() {
		return raft.None, refusal
	}
	if !g.r.calls.canSendResults() {
		return raft.None, fmt.Errorf("%w; a write can't be forwarded, as the machine (%T) does not implement "+
			"statemachine.ResultCodec: add that, or use package kv/fsm", refusal, g.Machine())
	}
	if !g.r.calls.canForwardTo(elsewhere.Leader) {
		return raft.None, refusal
	}
	if g.r.lag.reason.Load() == &errApplyStalls { // The write would be committed, and never answered.
		return raft.None, errApplyStalls
	}
	return elsewhere.Leader, g.Serving()
}

// forward hands a proposal to the leader.
func (g *Group) forward(p *request.Pending, leader raft.NodeID) (*request.Pending, error) {
	if err := g.r.calls.send(g.r, leader, p); err != nil {
		p.Recycle()
		return nil, err
	}
	return p, nil
}

// forwardsTo reports whether this replica hands writes to the leader.
func (g *Group) forwardsTo(role model.RoleState) bool {
	return role.Leader != g.r.Node.ID() && g.r.calls.canForwardTo(role.Leader)
}

// canForwardTo reports whether a leader accepts writes from this replica: it is connected, and the
// machine's results can be sent. Any goroutine.
func (s *calls) canForwardTo(leader raft.NodeID) bool {
	return s.canSendResults() && leader != raft.None && s.r.Node.Links.HasLink(leader)
}

// canSendResults reports whether the result of a write can travel between nodes. Any goroutine.
func (s *calls) canSendResults() bool {
	_, ok := (&Group{s.r}).Machine().(statemachine.ResultCodec)
	return ok || s.r.opts.Factory == nil
}

// calls holds a replica's unanswered calls, up to a limit in bytes.
type calls struct {
	r     *Replica
	limit int

	mu         sync.Mutex
	closed     error
	lastNumber uint64
	bytes      int
	open       map[uint64]*call
}

// call is a write that was forwarded to the leader, or a request for a copy of the log.
type call struct {
	replica *Replica
	to      raft.NodeID
	number  uint64
	pending *request.Pending
	cost    int
	// term is the one in which the node led when the call was made, or 0 if it no longer did.
	term raft.Term
	// sent is set if the call may have arrived. Guarded by calls.mu.
	sent bool
}

// send queues a write for the leader. After an error nothing was done.
func (s *calls) send(r *Replica, leader raft.NodeID, p *request.Pending) error {
	link := r.Node.Links.CallLink(leader)
	if link == nil {
		return &raft.NotLeaderError{}
	}
	s.mu.Lock()
	if r.proposals.Draining.Load() && p.Kind != raft.KindFormat && p.Kind != request.KindNoEntry {
		s.mu.Unlock()
		return config.ErrClosed
	}
	cost := p.Cost()
	if s.closed != nil || (s.bytes+cost > s.limit && s.bytes > 0) {
		defer s.mu.Unlock()
		if s.closed != nil {
			return s.closed
		}
		return config.ErrBusy
	}
	if s.open == nil {
		s.open = map[uint64]*call{}
	}
	s.lastNumber++
	c := &call{replica: r, to: leader, number: s.lastNumber, pending: p, cost: cost}
	if role := r.roles.state.Load(); role.Leader == leader {
		c.term = role.Term
	}
	p.Call = c
	s.open[c.number] = c
	s.bytes += cost
	s.mu.Unlock()
	kind, body := uint8(callPropose), bytes.Clone(p.Body) // callers reuse their buffer once they have the outcome
	switch {
	case p.Kind == raft.KindFormat:
		kind = callFormat
	case p.Kind == raft.KindConfig:
		kind = callChange
	case p.Kind == raft.KindTrim:
		kind = callTrim
	case p.Kind == request.KindNoEntry:
		kind = callCopy
	case p.Batch != nil:
		kind, body = callBatch, p.Batch.AppendBodies(nil)
	}
	head := callHead{kind: kind, ack: p.Ack, group: r.opts.ID, fingerprint: r.fingerprint,
		boot: r.Node.Boot, number: c.number, order: p.Order}
	link.PushCall(head.append(nil), body, c)
	return nil
}

// MarkSent records that the call is about to be sent. It returns false if the caller has stopped
// waiting; the call must then not be sent.
func (c *call) MarkSent() bool {
	s := &c.replica.calls
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[c.number] != c {
		return false
	}
	c.sent = true
	return true
}

// take removes a call, and reports whether it was still there. If so, the caller must complete it.
func (s *calls) take(c *call) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.remove(c)
}

// remove is take with mu held.
func (s *calls) remove(c *call) bool {
	if c == nil || s.open[c.number] != c {
		return false
	}
	delete(s.open, c.number)
	s.bytes -= c.cost
	return true
}

// find returns the open call with a number, or nil.
func (s *calls) find(number uint64) *call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open[number]
}

// fail ends all current and future calls, because the replica stops.
func (s *calls) fail(reason error) {
	s.mu.Lock()
	s.closed = reason
	s.mu.Unlock()
	s.end(func(*call) bool { return true }, reason)
}

// end ends the chosen calls with reason. The outcome of a call that was sent is unknown, so its
// error is ErrUncertain, which wraps reason.
func (s *calls) end(chosen func(*call) bool, reason error) {
	s.endWith(chosen, reason, config.Uncertain(reason))
}

// endWith ends the chosen calls with one error if they were never sent, and with another if they were.
func (s *calls) endWith(chosen func(*call) bool, ifUnsent, ifSent error) {
	s.mu.Lock()
	var ended []*call
	for _, c := range s.open {
		if chosen(c) {
			s.remove(c)
			ended = append(ended, c)
		}
	}
	s.mu.Unlock()
	for _, c := range ended {
		err := ifUnsent
		if c.sent {
			err = ifSent
		}
		c.pending.Complete(model.Proposed{}, err)
	}
}

// failSentCalls ends the calls that were sent to a node and not answered, as the connection broke.
// Any goroutine.
func (n *Runtime) failSentCalls(peer raft.NodeID) {
	for _, r := range n.Replicas() {
		r.calls.end(func(c *call) bool { return c.sent && c.to == peer }, errCallLost)
	}
}

// FailUnsent ends a call that could not be sent: nothing was done.
func (c *call) FailUnsent() {
	if c.replica.calls.take(c) {
		c.replica.wakeIfQuiet()
		c.pending.Complete(model.Proposed{}, &raft.NotLeaderError{})
	}
}

// GiveUp ends the wait of p, the call's proposal. It reports whether the call was never sent.
func (c *call) GiveUp(p *request.Pending) bool {
	if c.replica.calls.take(c) {
		return !c.sent
	}
	c.replica.readWaiting.Forget(p)
	return false
}

// handleAnswer takes the leader's answer to a call of this replica. Receiver.
func (s *calls) handleAnswer(from raft.NodeID, h *callHead, body []byte) {
	c := s.find(h.number)
	if h.boot != s.r.Node.Boot || c == nil || c.to != from || !s.take(c) {
		return // it was given up, or is a call of an earlier process
	}
	if c.pending.Kind == request.KindNoEntry {
		c.pending.Complete(decodeCopyAnswer(h.kind, body))
		return
	}
	if h.kind == callChanged {
		c.pending.Complete(decodeChangeAnswer(body))
		return
	}
	out, err := h.decodeOutcome(body)
	if err == nil && s.r.opts.Factory != nil {
		codec, ok := (&Group{s.r}).Machine().(statemachine.ResultCodec)
		if !ok {
			err = config.Uncertain(errNoCodec)
		} else if out.Result.Data, err = codec.DecodeResult(body); err != nil {
			err = config.Uncertain(fmt.Errorf("entry %d was committed, and its result can't be read: %w",
				out.Index, err))
		}
	}
	if b := c.pending.Batch; b != nil && err == nil {
		err = b.DecodePlaces(body)
	}
	if err != nil {
		s.r.wakeIfQuiet() // the leader may have lost its leadership
		c.pending.Complete(model.Proposed{}, err)
		return
	}
	if out.Ack == model.AckLeader { // it is not committed yet
		c.pending.Complete(out, nil)
		return
	}
	if !s.r.readWaiting.AddAnswer(c.pending, &out, &s.r.progress.applied) {
		c.pending.Complete(out, nil)
	}
}
