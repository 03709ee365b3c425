package leaderwait

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// checkInterval is how often a waiting request checks whether the replica is cut off.
const checkInterval = 250 * time.Millisecond

// Limit calls do, which may wait for a leader. For a port's request, it cancels do once the replica has
// been without a leader for a while. The error is then node.ErrBehind, unless do's is uncertain.
func Limit(ctx context.Context, g *node.Group, do func(context.Context) error) error {
	if _, fromPort := budget.Lookup(ctx); !fromPort {
		return do(ctx)
	}
	cutOff := func() error {
		if g.Role().Leader != raft.None {
			return nil
		}
		return g.KeepingUp()
	}
	return fault.Guard(ctx, checkInterval, cutOff, do)
}

// Await is node.Group.AwaitLeader within Limit.
func Await(ctx context.Context, g *node.Group, after uint64) (role node.RoleState, err error) {
	err = Limit(ctx, g, func(ctx context.Context) (err error) {
		role, err = g.AwaitLeader(ctx, after)
		return err
	})
	return role, err
}

// Append is a forwarding node.Group.Append within Limit. Limit needs a timer, so it is used only if
// this replica knows no leader, or loses it during the call.
func Append(ctx context.Context, g *node.Group, ack node.Ack, bodies ...[]byte) (node.Receipt, error) {
	forward := node.AppendOptions{Ack: ack, Forward: true}
	if role := g.Role(); role.Role == raft.Leader {
		receipt, err := g.Append(ctx, node.AppendOptions{Ack: ack}, bodies...)
		refused := errors.Is(err, node.ErrNotLeader) || errors.Is(err, node.ErrNotAdmitted)
		if !refused || errors.Is(err, node.ErrUncertain) {
			return receipt, err
		}
	} else if role.Leader != raft.None {
		if _, fromPort := budget.Lookup(ctx); !fromPort {
			return g.Append(ctx, forward, bodies...)
		}
		receipt, err := appendWhileLed(ctx, g, forward, bodies)
		if !errors.Is(err, errNoLeader) || errors.Is(err, node.ErrUncertain) {
			return receipt, err
		}
	}
	return appendLimited(ctx, g, forward, slices.Clone(bodies)) // The copy keeps the caller's slice off the heap.
}

func appendLimited(
	ctx context.Context, g *node.Group, opts node.AppendOptions, bodies [][]byte,
) (receipt node.Receipt, err error) {
	err = Limit(ctx, g, func(ctx context.Context) (err error) {
		receipt, err = g.Append(ctx, opts, bodies...)
		return err
	})
	return receipt, err
}

var errNoLeader = errors.New("the replica knows no leader")

// whileLed is a context only for node.Group.Append, whose Err also reports the loss of the leader. Done does not, which
// would take a channel and a timer for each write. Append needs no wakeup: it checks Err before it waits for a leader,
// and at each change of role during that wait. A call that was sent is not disturbed.
type whileLed struct {
	context.Context
	group *node.Group
	lost  bool
}

func (c *whileLed) Err() error {
	if err := c.Context.Err(); err != nil {
		return err
	}
	c.lost = c.lost || c.group.Role().Leader == raft.None
	if c.lost {
		return errNoLeader
	}
	return nil
}

var whileLedPool = sync.Pool{New: func() any { return new(whileLed) }}

// appendWhileLed is g.Append, but fails with errNoLeader instead of waiting for a leader.
func appendWhileLed(ctx context.Context, g *node.Group, o node.AppendOptions, bodies [][]byte) (node.Receipt, error) {
	c := whileLedPool.Get().(*whileLed)
	*c = whileLed{Context: ctx, group: g}
	receipt, err := g.Append(c, o, bodies...)
	*c = whileLed{}
	whileLedPool.Put(c)
	return receipt, err
}
