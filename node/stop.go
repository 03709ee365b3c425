package node

import "context"

// Leave tells a cluster with [Options.Voters] that this node is about to stop, and blocks until spares have taken
// its votes. It returns nil at once in any other cluster. It also returns nil as soon as no running node can take
// the votes; the node then keeps them until it is back or a spare appears. But if a group has no majority without the
// leaving nodes, and the nodes that were taking it over fail or are too few, Leave keeps waiting. The node keeps
// serving, but gets no new vote until it is opened again. Leave fails if ctx is done first, and says what it was
// waiting for.
func (n *Node) Leave(ctx context.Context) error { return n.inner().Leave(ctx) }

// DeclineLeadership sets whether this node avoids being a leader. A node that declines leadership
// tries to transfer the leadership of the groups that it leads, refuses transfers to itself, and
// starts elections later than usual. The node keeps voting and serving, and can still be elected.
// The call does not block.
func (n *Node) DeclineLeadership(decline bool) { n.inner().DeclineLeadership(decline) }

// Drain prepares the node for [Node.Close]. Closing a drained node does not make any write in the
// cluster fail with ErrUncertain. After the call, this node avoids being a leader (see
// [Node.DeclineLeadership]) and refuses new writes. A write that this node would otherwise accept
// or forward fails with ErrClosed. Other nodes forward their writes to the next leader. The node
// keeps replicating and serving reads. Drain can't be undone.
//
// Drain blocks until the writes that this node has accepted or forwarded have finished. If other
// nodes have forwarded writes to this node, Drain also waits a limited time for those nodes to
// receive the responses. Drain fails if ctx is done before the writes finish, which can happen in a
// group without a quorum. Transfer leadership before you call Drain, because a group accepts no
// writes while its leader is draining.
func (n *Node) Drain(ctx context.Context) error { return n.inner().Drain(ctx) }
