package node

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
)

// PeerState is the state of this node's connection to another node.
type PeerState struct {
	ID NodeID
	// Addresses are the peer's known addresses, starting with the one that is most likely to work.
	Addresses []string
	// Hosts are the IP addresses that the peer has listed as those of its machine. They need not be reachable.
	Hosts []string
	// Recognised is true if the peer has accepted a connection from this node since this node was
	// opened, even if that connection has since broken.
	Recognised bool
	// Accepted is the same for the other direction: this node has accepted the peer's connections.
	Accepted bool
	// Connected is true if this node's connection to the peer is up. Heard is false if no message
	// from the peer has arrived for longer than Options.LeaderTimeout.
	Connected, Heard bool
	// Silent is the time since the peer's last message. If no message has arrived, Silent is the time
	// since this process began to dial the peer.
	Silent time.Duration
	// RoundTrip is the shortest recent round trip to the peer. It is 0 while there is no connection,
	// during a connection's first second, and if the transport does not measure it.
	RoundTrip time.Duration
	// Problem says why there is no connection: which node refuses the other, or why each address
	// failed. Problem is empty while there is a connection. It is also empty until the first attempt
	// to connect has ended.
	Problem string
	// Hears and Misses are the nodes from which the peer says that it gets messages, and from which it has got
	// none for LeaderTimeout plus ElectionTimeout. Nodes say so only while one of them misses a peer.
	Hears, Misses []NodeID
}

// Peers returns the state of this node's peers, sorted by ID. It does not block.
func (n *Node) Peers() []PeerState {
	var all []PeerState
	for _, p := range n.peers.table.Load().order {
		s := PeerState{ID: p.id, Addresses: slices.Clone(p.addresses), RoundTrip: n.roundTrip(p.id)}
		if heard, now := p.lastContact.Load(), n.ticks.Load(); heard < now {
			s.Silent = time.Duration(now-heard) * n.opts.TickInterval
		}
		report := n.reachOf(p)
		s.Hears, s.Misses = slices.Clone(report.hears), slices.Clone(report.misses)
		n.knownNodes.mu.Lock()
		s.Recognised = n.knownNodes.nodes[p.id].recognised
		s.Accepted = n.knownNodes.nodes[p.id].calledControl && n.knownNodes.nodes[p.id].calledBulk
		s.Connected, s.Heard = n.knownNodes.nodes[p.id].answered, !p.dead.Load()
		s.Hosts = strings.Fields(n.knownNodes.nodes[p.id].hosts)
		refusal := n.knownNodes.refusals[p.id]
		n.knownNodes.mu.Unlock()
		if !s.Connected {
			s.Problem = n.connectionProblem(refusal, p.addresses)
		}
		all = append(all, s)
	}
	return all
}

// connectionProblem returns why there is no connection to a peer: the refusal, if either node
// refused the other, and otherwise the error of each address.
func (n *Node) connectionProblem(refusal string, addresses []string) string {
	if refusal != "" {
		return refusal
	}
	var reasons []string
	for _, a := range addresses {
		if reason, failed := n.dialErrors.Load(a); failed {
			reasons = append(reasons, reason.(string))
		}
	}
	return strings.Join(reasons, "; ")
}

// dial connects to an address for the transport, and remembers the error for connectionProblem.
func (n *Node) dial(ctx context.Context, address string) (net.Conn, error) {
	connect := func() (net.Conn, error) { return lookup.Dial(ctx, address) }
	if n.opts.TLS != nil {
		connect = func() (net.Conn, error) { return n.opts.TLS.DialPeer(ctx, address) }
	}
	conn, err := connect()
	if err == nil {
		n.dialErrors.Delete(address)
	} else if n.isPeerAddress(address) && (ctx.Err() == nil || context.Cause(ctx) == context.DeadlineExceeded) {
		// A cancelled attempt says nothing about the address.
		n.dialErrors.Store(address, err.Error())
	}
	return conn, err
}

func (n *Node) isPeerAddress(address string) bool {
	return slices.ContainsFunc(n.peers.table.Load().order, func(p *peer) bool {
		return slices.Contains(p.addresses, address)
	})
}

// forgetDialErrors drops the errors of the addresses that no peer has any more.
func (n *Node) forgetDialErrors() {
	for address := range n.dialErrors.Range {
		if !n.isPeerAddress(address.(string)) {
			n.dialErrors.Delete(address)
		}
	}
}
