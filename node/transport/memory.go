package transport

import (
	"errors"
	"strings"

	"github.com/ledgerkv/ledgerkv/raft"
)

// memoryScheme is the prefix of the addresses of nodes on a Network; the node's id follows.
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

// Handshake is the handshake of a Transport that connects the nodes of one process without sockets. It makes the same
// checks in the same order as one over TCP, and tells both handlers of a refusal. call is the dialer's hello, with To
// and Class. Handshake returns the ID under which the acceptor has admitted the dialer, and false after a refusal.
func Handshake(call Hello, dialing Handler, answer Hello, accepting Handler) (caller raft.NodeID, ok bool) {
	key := linkKey{call.To, call.Class}
	call = greeting(call, dialing)
	answer.To, answer.Class = call.Node, key.class
	answer = greeting(answer, accepting).withCalledID(call)
	err := checkHello(answer, call)
	if err == nil {
		err = accepting.Admit(call, false)
	}
	if errors.Is(err, ErrOldTimeline) && checkWelcome(call, answer) == nil &&
		dialing.Admit(answer, true) == nil {
		dialing.Connected(key.peer, key.class) // a blank node has adopted the timeline meanwhile
		dialing.Disconnected(key.peer, key.class, true, err)
	}
	if err != nil {
		reportBoth(accepting, dialing, call.Node, key.peer, err)
		return raft.None, false
	}
	if err = checkWelcome(call, answer); err == nil {
		err = dialing.Admit(answer, true)
	}
	if err != nil {
		reportBoth(dialing, accepting, key.peer, call.Node, err)
		return raft.None, false
	}
	return greeting(call, dialing).Node, true
}

// reportBoth tells both sides that refuser has refused the other. refusedID is the id by which
// refuser knows the other side, and refuserID the one by which it is known there: an address may
// lead to another node than expected.
func reportBoth(refuser, refused Handler, refusedID, refuserID raft.NodeID, reason error) {
	refuser.Refused(refusedID, (&refusal{peer: refusedID, reason: reason.Error()}).Error())
	refused.Refused(refuserID, (&refusal{byPeer: true, peer: refuserID, reason: reason.Error()}).Error())
}

// Respond answers a query for such a Transport, after the same checks as over TCP.
func Respond(call Hello, asking Handler, answer Hello, responding Handler, query []byte) ([]byte, error) {
	responder, ok := responding.(responder)
	if !ok {
		return nil, errNoQueries
	}
	if err := checkCluster(answer, call); err != nil {
		return nil, err
	}
	return responder.Respond(greeting(call, asking), false, query), nil
}
