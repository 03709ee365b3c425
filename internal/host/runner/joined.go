package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node"
)

// WaitJoined implements kv.Host.WaitJoined. REQUIRES: a node was opened.
func (r *Runner) WaitJoined(ctx context.Context) error {
	return r.acrossNodes(ctx, func(n *instance.Node) error { return r.waitJoined(ctx, n) })
}

// acrossNodes calls wait with the host's node, and again with the next one if the host starts over meanwhile.
func (r *Runner) acrossNodes(ctx context.Context, wait func(*instance.Node) error) error {
	for {
		if !r.startingOver.Load() {
			n := r.Life.Node()
			err := wait(n)
			if !r.startingOver.Load() && r.Life.Node() == n {
				return err
			}
		}
		if r.Life.Closing().Err() != nil || r.Life.Graceful().Err() != nil {
			return node.ErrClosed
		}
		if err := clock.Sleep(ctx, catchUpPoll); err != nil {
			return fmt.Errorf("kv: the node is starting over (gave up waiting: %w)", err)
		}
	}
}

func (r *Runner) waitJoined(ctx context.Context, n *instance.Node) error {
	if err := n.WaitJoined(ctx); err != nil {
		return err
	}
	for {
		groups := r.Groups.All()
		i := slices.IndexFunc(groups, r.isCatchingUp)
		if i < 0 {
			return nil
		}
		if err := clock.Sleep(ctx, catchUpPoll); err != nil {
			return fmt.Errorf("kv: group %q is catching up (gave up waiting: %w)", groups[i].Name, err)
		}
		if r.Life.Closing().Err() != nil {
			return node.ErrClosed
		}
	}
}

// catchUpPoll is how often WaitJoined looks at the replicas.
const catchUpPoll = 20 * time.Millisecond

// isCatchingUp reports whether a replica can't serve yet, but will without an operator's help.
func (r *Runner) isCatchingUp(listed hosted.Group) bool {
	g := listed.Replica
	if g == nil || g.Role().Err != nil || g.Removed() {
		return false
	}
	if _, stuck := g.NoSpace(); stuck || g.AppendError() != nil {
		return false
	}
	if err := g.Serving(); err != nil {
		// A placed group may have lost its majority, which must not keep the node's other groups out of service.
		return errors.Is(err, fault.ErrCatchingUp) && (g.Role().Leader != "" || !r.isPlaced(g.ID()))
	}
	// Until a read has succeeded, the leader may yet send a snapshot that interrupts the service.
	_, member := g.Self()
	return member && g.Role().Leader != "" && !r.Monitor.CaughtUp(listed.Name)
}

// isPlaced reports whether a group is on only some nodes.
func (r *Runner) isPlaced(id node.GroupID) bool {
	return slices.ContainsFunc(r.Life.Node().Cluster().Groups, func(g node.ClusterGroup) bool {
		return g.ID == id && g.Placement != nil && g.Placement.Replicas > 0
	})
}
