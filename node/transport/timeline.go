package transport

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	maxIdentityBytes = 1 << 10
	// maxTimeline leaves headroom for the terms that follow.
	maxTimeline = 1 << 61
)

func appendTimeline(dst []byte, h Hello) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(h.Timeline))
	if h.Blank {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// cutTimeline decodes what appendTimeline wrote, and returns the rest of b.
func (h *Hello) cutTimeline(b []byte) (rest []byte, err error) {
	if len(b) < 9 {
		return nil, fmt.Errorf("%w: the timeline is missing", ErrHello)
	}
	h.Timeline, h.Blank = raft.Term(binary.LittleEndian.Uint64(b)), b[8] != 0
	if h.Timeline > maxTimeline || (h.Blank && h.Timeline != 0) {
		return nil, fmt.Errorf("%w: the timeline %d is out of range", ErrHello, h.Timeline)
	}
	return b[9:], nil
}

// greeter is a Handler that can change its node's handshake message ([Hello]) while the transport
// runs. All transports in this package call Greet if their handler is a greeter.
type greeter interface {
	// Greet is called at least once per handshake, and may modify h, a copy of the hello that was
	// passed to Start. h.To is the recipient's ID, or empty if that ID is not known yet. Greet may be
	// called concurrently, and may block, but should return within the handshake timeout.
	Greet(h *Hello)
}

// ErrOldTimeline means that a dialing node has data from before the cluster's latest restore or
// recovery: its Hello.Timeline is lower than the local node's. Handler.Admit returns this error,
// possibly wrapped, to refuse such a node. The transport then replies with the local node's hello
// instead of a reason for the refusal, and closes the connection. The refused node verifies that
// hello as usual, and learns the new timeline from it.
var ErrOldTimeline = errors.New("its cluster was restored or recovered without it")

// withCalledID returns h under the ID that a caller knows. A member that had rejoined gets its plain name
// back in a recovery, but the old members have to reach it to learn of that. They are still refused.
func (h Hello) withCalledID(call Hello) Hello {
	if call.Timeline < h.Timeline && !call.Blank && call.To == h.Node.WithDirectory(h.Directory) {
		h.Node = call.To
	}
	mine, theirs := h.clusterID(), call.clusterID()
	mayFound := h.Identity != "" && h.Node == h.Node.Name()
	if mine != theirs && (mine != [16]byte{} || mayFound) && theirs != [16]byte{} && call.To.Name() == h.Node.Name() {
		h.Node = call.To // so that both learn of the other cluster
	}
	return h
}

func (h Hello) clusterID() (id [16]byte) {
	copy(id[:], h.Identity)
	return id
}

// greeting returns a node's current hello.
func greeting(h Hello, handler Handler) Hello {
	if g, ok := handler.(greeter); ok {
		g.Greet(&h)
	}
	return h
}

// Greet implements greeter.
func (h lossyHandler) Greet(hello *Hello) { *hello = greeting(*hello, h.Handler) }
