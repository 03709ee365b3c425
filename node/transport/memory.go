package transport

import (
	"errors"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/raft"
)

// memoryScheme is the prefix of the addresses of nodes on a Network or a ManualNetwork; the node's
// id follows.
const memoryScheme = "memory:"

// memoryAddress returns the address of a node on an in-memory network.
func memoryAddress(id raft.NodeID) string { return memoryScheme + string(id) }

// memoryTarget returns the node at an address, or None.
func memoryTarget(address string) raft.NodeID {
	id, ok := strings.CutPrefix(address, memoryScheme)
	if !ok {
		return raft.None
	}
	return raft.NodeID(id)
}

// direction is from one node to another.
type direction struct {
	from, to raft.NodeID
}

// endpoint is one side of a handshake in memory.
type endpoint struct {
	hello   Hello
	handler Handler
}

// handshakeInMemory is the handshake for a link from dialer to acceptor. It makes the same checks
// in the same order as one over TCP, and tells both sides of a refusal.
func handshakeInMemory(dialer, acceptor endpoint, key linkKey) bool {
	call, answer := dialer.hello, acceptor.hello
	call.To, call.Class = key.peer, key.class
	call = greeting(call, dialer.handler)
	answer.To, answer.Class = call.Node, key.class
	answer = greeting(answer, acceptor.handler).withCalledID(call)
	err := checkHello(answer, call)
	if err == nil {
		err = acceptor.handler.Admit(call, false)
	}
	if errors.Is(err, ErrOldTimeline) && checkWelcome(call, answer) == nil &&
		dialer.handler.Admit(answer, true) == nil {
		dialer.handler.Connected(key.peer, key.class) // a blank node has adopted the timeline meanwhile
		dialer.handler.Disconnected(key.peer, key.class, true, err)
	}
	if err != nil {
		reportBoth(acceptor, dialer, call.Node, key.peer, err)
		return false
	}
	if err = checkWelcome(call, answer); err == nil {
		err = dialer.handler.Admit(answer, true)
	}
	if err != nil {
		reportBoth(dialer, acceptor, key.peer, call.Node, err)
		return false
	}
	return true
}

// reportBoth tells both sides that refuser has refused the other. refusedID is the id by which
// refuser knows the other side, and refuserID the one by which it is known there: an address may
// lead to another node than expected.
func reportBoth(refuser, refused endpoint, refusedID, refuserID raft.NodeID, reason error) {
	refuser.handler.Refused(refusedID, (&refusal{peer: refusedID, reason: reason.Error()}).Error())
	refused.handler.Refused(refuserID, (&refusal{byPeer: true, peer: refuserID, reason: reason.Error()}).Error())
}

// frameCopy is a frame on its way from one node to another in memory.
type frameCopy struct {
	kind       uint8
	head, body []byte
}

// copyFrame copies a frame, as sender and receiver may both change their slices.
func copyFrame(f *Frame) frameCopy {
	p := frameCopy{kind: f.Kind}
	if len(f.Head) > 0 {
		p.head = append(make([]byte, 0, len(f.Head)), f.Head...)
	}
	for _, piece := range f.Body {
		p.body = append(p.body, piece...)
	}
	return p
}

// duplicateFrame copies a frame that is delivered twice.
func duplicateFrame(p frameCopy) frameCopy {
	return frameCopy{kind: p.kind, head: append([]byte(nil), p.head...), body: append([]byte(nil), p.body...)}
}

func (p frameCopy) bytes() int { return len(p.head) + len(p.body) }

// copyFrames checks and copies a batch.
func copyFrames(frames []Frame) ([]frameCopy, int, error) {
	copies, bytes := make([]frameCopy, 0, len(frames)), 0
	for i := range frames {
		if err := checkKind(frames[i].Kind); err != nil {
			return nil, 0, err
		}
		p := copyFrame(&frames[i])
		if err := (wire.Limits{}).Check(uint64(len(p.head)), uint64(len(p.body))); err != nil {
			return nil, 0, err
		}
		copies = append(copies, p)
		bytes += p.bytes()
	}
	return copies, bytes, nil
}
