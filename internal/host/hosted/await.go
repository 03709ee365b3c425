package hosted

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// groupPoll is how often AwaitOpen and AwaitGone check whether the host has followed the catalog.
const groupPoll = 5 * time.Millisecond

// dropPoll is how often AwaitOpen checks whether the group was dropped or moved before it was opened. That is
// rare, and the check lists all groups.
const dropPoll = 500 * time.Millisecond

// AwaitOpen waits until a new group is open here, and returns its replica.
func (l *List) AwaitOpen(ctx context.Context, created node.HeldGroup) (*replica.Group, error) {
	var g Group
	var open bool
	listedAt := time.Now()
	err := l.await(ctx, func() bool {
		g = l.Named(created.Name)
		open = g.ID == created.ID && g.Replica != nil
		if open {
			return true
		}
		if time.Since(listedAt) < dropPoll {
			return false
		}
		listedAt = time.Now()
		return !slices.ContainsFunc(l.life.Node().Cluster().Groups, func(c node.ClusterGroup) bool {
			_, member := c.Members.Member(l.life.Node().ID())
			return c.ID == created.ID && member
		})
	})
	if !open {
		return nil, errors.Join(cmp.Or(err, node.ErrGroupDropped), g.Err)
	}
	return g.Replica, nil
}

// AwaitGone waits until a name no longer leads to the group with an ID.
func (l *List) AwaitGone(ctx context.Context, name string, id node.GroupID) error {
	return l.await(ctx, func() bool { return l.Named(name).ID != id })
}

// await waits until done returns true. The ports then know the groups that it has seen.
func (l *List) await(ctx context.Context, done func() bool) error {
	for {
		if l.publishing.TryLock() {
			finished := done()
			l.publishing.Unlock()
			if finished {
				return nil
			}
		}
		select {
		case <-time.After(groupPoll):
		case <-ctx.Done():
			return ctx.Err()
		case <-l.life.Closing().Done():
			return node.ErrClosed
		}
	}
}
