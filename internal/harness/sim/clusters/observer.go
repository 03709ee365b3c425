package clusters

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

type manualTransport interface {
	transport.Transport
	transport.Querier
	transport.Reconnector
}

// observer is a host's transport. It checks the votes and heartbeats that the node sends.
type observer struct {
	manualTransport
	host *host
}

// ballot identifies a node's one vote in a term of a group.
type ballot struct {
	voter node.NodeID
	group node.GroupID
	term  node.Term
}

// Start lets a node of any name use the endpoint. The node puts its own ID in each handshake.
func (o *observer) Start(hello transport.Hello, handler transport.Handler) error {
	hello.Node = o.host.endpoint
	return o.manualTransport.Start(hello, handler)
}

// Send implements transport.Transport.
func (o *observer) Send(to node.NodeID, class transport.Class, frames []transport.Frame) error {
	for _, f := range frames {
		if f.Kind == transport.KindMessages && class == transport.Control && !o.host.stray {
			for r := raftwire.NewMessageReader(o.host.node.ID(), to, f.Head, nil); r.Next(); {
				o.check(r.Group(), r.Message())
			}
		}
	}
	return o.manualTransport.Send(to, class, frames)
}

func (o *observer) check(group node.GroupID, m *raft.Message) {
	c := o.host.cluster
	switch {
	case m.Type == raft.MsgVote:
		c.checkBallot(ballot{m.From, group, m.Term}, m.From)
	case m.Type == raft.MsgVoteResp && !m.Reject:
		c.checkBallot(ballot{m.From, group, m.Term}, m.To)
	case m.Type == raft.MsgHeartbeat:
		first := c.checkBallot(ballot{group: group, term: m.Term}, m.From)
		if first && group == catalog.GroupID && m.Term > 1 {
			o.host.world.reached[catalogReelected]++
		}
	}
}

// checkBallot records a vote or a leader, and reports whether it is new.
func (c *cluster) checkBallot(b ballot, choice node.NodeID) bool {
	before, known := c.votes[b]
	switch {
	case !known:
		c.votes[b] = choice
	case before == choice:
	case b.voter == raft.None:
		violate("law 1: %s and %s both lead group %d in term %d", before, choice, b.group, b.term)
	default:
		violate("law 1: %s voted for %s and for %s in term %d of group %d", b.voter, before, choice, b.term, b.group)
	}
	return !known
}
