package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// observer sits between a node and the network, and inspects every outgoing message of the control
// class. It records votes: voting for two candidates in one term, for example before and after a
// crash, is a violation.
type observer struct {
	transport.Transport
	server *Server
}

// Recycle implements transport.Recycler: the network wipes the buffers that the node returns.
func (o *observer) Recycle(body []byte) { o.Transport.(transport.Recycler).Recycle(body) }

// Query implements transport.Querier.
func (o *observer) Query(ctx context.Context, address string, query []byte) ([]byte, error) {
	return o.Transport.(transport.Querier).Query(ctx, address, query)
}

// Reconnect implements transport.Reconnector.
func (o *observer) Reconnect() { o.Transport.(transport.Reconnector).Reconnect() }

// meter holds the optional methods by which a transport describes the path to a peer.
type meter interface {
	Delivered(peer raft.NodeID) uint64
	RoundTrip(peer raft.NodeID) time.Duration
}

// Delivered implements meter.
func (o *observer) Delivered(peer raft.NodeID) uint64 { return o.Transport.(meter).Delivered(peer) }

// RoundTrip implements meter. Peers without a path count as near, so that leaders gather their batches as on a LAN.
func (o *observer) RoundTrip(peer raft.NodeID) time.Duration {
	return max(o.Transport.(meter).RoundTrip(peer), time.Nanosecond)
}

// ballot identifies the one vote that a node may cast in a term of a group.
type ballot struct {
	voter raft.NodeID
	group raft.GroupID
	term  raft.Term
}

// vote is the candidate that a node voted for, and the data directory that it had.
type vote struct {
	choice    raft.NodeID
	directory node.UUID
}

// Send inspects the messages among the frames and forwards all frames.
func (o *observer) Send(to raft.NodeID, c transport.Class, frames []transport.Frame) error {
	for i := range frames {
		f := &frames[i]
		if f.Kind != transport.KindMessages || c != transport.Control {
			continue
		}
		r := raftwire.NewMessageReader(o.server.ID(), to, f.Head, nil)
		for r.Next() {
			o.look(r.Group(), r.Message())
			o.server.cluster.opts.Sent(o.server, to, r.Group(), r.Message())
		}
	}
	if sends := o.server.cluster.sends; sends != nil {
		sends(o.server, to, frames)
	}
	return o.Transport.Send(to, c, frames)
}

func (o *observer) look(group raft.GroupID, m *raft.Message) {
	if m.Type == raft.MsgHeartbeat {
		o.server.cluster.heartbeats++
	}
	choice := raft.None
	self, votes := o.server.ID(), o.server.cluster.votes
	switch {
	case m.Type == raft.MsgVote:
		choice = self
	case m.Type == raft.MsgVoteResp && !m.Reject:
		choice = m.To
	default:
		return
	}
	b := ballot{self, group, m.Term}
	if before, voted := votes[b]; voted && before.choice != choice {
		o.server.cluster.violate(fmt.Errorf("law 1: %s voted for %s and for %s in term %d of group %d",
			self, before.choice, choice, m.Term, group))
	}
	votes[b] = vote{choice, o.server.node.Directory()}
}
