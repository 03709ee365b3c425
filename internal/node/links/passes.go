package links

import (
	"crypto/rand"
	"crypto/sha256"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Without TLS, a member has no certificate to present at another's client port. So a node gives each peer a pass: a
// random token. It travels like the log, on a connection that this node has dialed, so a caller can't ask for one.

const (
	// KindPass is the kind of frame whose head is a pass.
	KindPass uint8 = 9
	// maxPassBytes bounds a pass that a peer sends.
	maxPassBytes = 64
)

// Passes issues and checks a node's passes. Any goroutine.
type Passes struct {
	peers   *Links
	issuing atomic.Bool
}

// linkPass is the pass for a control link's peer. It ends with the link.
type linkPass struct {
	// due is set if the peer is to get it. Any goroutine to the link's loop.
	due atomic.Bool
	// issued is written once by the link's loop; any goroutine may read it.
	issued atomic.Pointer[string]
}

// Issue gives a pass to each peer that is connected, and to each that connects later.
func (p *Passes) Issue() {
	p.issuing.Store(true)
	for _, x := range p.peers.table.Load().order {
		p.greet(x)
	}
}

// greet repeats the pass on a new connection, as the peer may have restarted.
func (p *Passes) greet(x *peer) {
	if p.issuing.Load() {
		x.control.pass.due.Store(true)
		x.control.loop.Notify()
	}
}

// sendPass sends the pass if it is due. A link that is down drops it.
func (l *link) sendPass() {
	if !l.pass.due.Swap(false) {
		return
	}
	if l.pass.issued.Load() == nil {
		l.pass.issued.Store(new(rand.Text()))
	}
	head := []byte(*l.pass.issued.Load())
	_ = l.peers.Transport.Send(l.peer, l.class, []transport.Frame{{Kind: KindPass, Head: head}})
}

// Receive keeps the pass that a node has sent.
func (p *Passes) Receive(from raft.NodeID, head []byte) {
	if len(head) <= maxPassBytes {
		p.peers.node.Roster.SetPass(from, string(head))
	}
}

// For returns the pass that the node with a name has given to this one, or "".
func (p *Passes) For(name string) (pass string) {
	for _, x := range p.peers.table.Load().order {
		// A node that rejoins has two IDs for a while. The connected one is the running process.
		if known := p.peers.node.Roster.Get(x.id); string(x.id.Name()) == name && (pass == "" || known.Answered) {
			pass = known.Pass
		}
	}
	return pass
}

// IsMembers reports whether hash is the SHA-256 of a pass that this node has given to a current member.
func (p *Passes) IsMembers(hash [sha256.Size]byte) bool {
	for _, x := range p.peers.table.Load().order {
		if pass := x.control.pass.issued.Load(); pass != nil && sha256.Sum256([]byte(*pass)) == hash {
			return p.peers.events.IsInCluster(x.id) // Peers also include removed nodes, and strangers that have called.
		}
	}
	return false
}
