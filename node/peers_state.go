package node

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"
)

// PeerState is the state of this node's connection to another one.
type PeerState struct {
	ID NodeID
	// Addresses are where it is looked for, the likeliest first.
	Addresses []string
	// Recognised: since this process was started it has taken a connection of ours, so it knows this
	// node.
	Recognised bool
	// Connected: our connection to it is up. Heard: something has come from it within an
	// ElectionTimeout.
	Connected, Heard bool
	// Silent is for how long nothing has come from it; since this process was started, if nothing ever
	// did.
	Silent time.Duration
	// Problem is why there is no connection: which of the two nodes refuses the other, or why each
	// address failed. Empty while there is a connection, or before the first attempt has ended.
	Problem string
}

// Peers gives the other nodes with which this one works, by id. It does not block; any goroutine.
func (n *Node) Peers() []PeerState {
	var all []PeerState
	for _, p := range n.peers.table.Load().order {
		s := PeerState{ID: p.id, Addresses: slices.Clone(p.addresses)}
		if heard, now := p.lastContact.Load(), n.ticks.Load(); heard < now {
			s.Silent = time.Duration(now-heard) * n.opts.TickInterval
		}
		n.knownNodes.mu.Lock()
		s.Recognised = n.knownNodes.nodes[p.id].recognised
		s.Connected, s.Heard = n.knownNodes.nodes[p.id].answered, !p.dead.Load()
		refusal := n.knownNodes.refusals[p.id]
		n.knownNodes.mu.Unlock()
		if !s.Connected {
			s.Problem = n.connectionProblem(refusal, p.addresses)
		}
		all = append(all, s)
	}
	return all
}

// connectionProblem says why there is no connection to a peer: the refusal, if one of the two
// refused the other, and otherwise the error of each address.
func (n *Node) connectionProblem(refusal string, addresses []string) string {
	if refusal != "" {
		return refusal
	}
	var reasons []string
	for _, a := range addresses {
		if reason, failed := n.unreached.Load(a); failed {
			reasons = append(reasons, reason.(string))
		}
	}
	return strings.Join(reasons, "; ")
}

// dial connects to an address for the transport, and remembers the error for connectionProblem.
func (n *Node) dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	connect := func() (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
	if n.opts.TLS != nil {
		connect = func() (net.Conn, error) { return n.opts.TLS.DialPeer(ctx, address) }
	}
	conn, err := connect()
	if err == nil {
		n.unreached.Delete(address)
	} else if ctx.Err() == nil || context.Cause(ctx) == context.DeadlineExceeded {
		// A cancelled attempt says nothing about the address.
		n.unreached.Store(address, err.Error())
	}
	return conn, err
}
