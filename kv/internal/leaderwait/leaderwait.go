package leaderwait

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// checkInterval is how often a waiting request checks whether the replica is cut off.
const checkInterval = 250 * time.Millisecond

// Limit calls do, which may wait for a leader. For a port's request, it cancels do once the replica has
// been without a leader for a while. The error is then node.ErrBehind, unless do's is uncertain.
func Limit(ctx context.Context, g *replica.Group, do func(context.Context) error) error {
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

// Await is replica.Group.AwaitLeader within Limit.
func Await(ctx context.Context, g *replica.Group, after uint64) (role node.RoleState, err error) {
	err = Limit(ctx, g, func(ctx context.Context) (err error) {
		role, err = g.AwaitLeader(ctx, after)
		return err
	})
	return role, err
}

// Append is a forwarding node.Group.Append within Limit. Limit needs a timer, so a leader first tries
// without it.
func Append(ctx context.Context, g *replica.Group, ack node.Ack, bodies ...[]byte) (request.Receipt, error) {
	forward := replica.AppendOptions{Ack: ack, Forward: true}
	if role := g.Role(); role.Role == raft.Leader {
		receipt, err := g.Append(ctx, replica.AppendOptions{Ack: ack}, bodies...)
		refused := errors.Is(err, node.ErrNotLeader) || errors.Is(err, node.ErrNotAdmitted)
		if !refused || errors.Is(err, node.ErrUncertain) {
			return receipt, err
		}
	} else if _, fromPort := budget.Lookup(ctx); !fromPort {
		return g.Append(ctx, forward, bodies...)
	}
	return appendLimited(ctx, g, forward, slices.Clone(bodies)) // The copy keeps the caller's slice off the heap.
}

// AppendAfterElection is like Append, but fails with *node.NotLeaderError if another node leads.
func AppendAfterElection(ctx context.Context, g *replica.Group, body []byte) (request.Receipt, error) {
	return appendLimited(outcome.AfterElection(ctx), g, replica.AppendOptions{}, [][]byte{body})
}

func appendLimited(
	ctx context.Context, g *replica.Group, opts replica.AppendOptions, bodies [][]byte,
) (receipt request.Receipt, err error) {
	err = Limit(ctx, g, func(ctx context.Context) (err error) {
		receipt, err = g.Append(ctx, opts, bodies...)
		return err
	})
	return receipt, err
}
