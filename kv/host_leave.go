package kv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
)

// leaveTimeout limits the wait for this node's votes to move, unless a group depends on the node.
const leaveTimeout = 5 * time.Second

// leave comes first, so that the votes have moved before a deployer loses patience with a later step. It fails if it
// leaves a group without a majority that other nodes were to take over.
func (h *Host) leave(n *node.Node) error {
	leaving, stop := context.WithCancel(h.graceful.ctx)
	defer stop()
	if h.archiver != nil {
		h.archiver.ContinueWhileLeaving(leaving)
	}
	for {
		ctx, cancel := context.WithTimeout(leaving, leaveTimeout)
		err := n.Leave(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			// The node still has votes, and a replica that seems to stay may have failed.
			err = n.Internal().ConfirmLeaving(h.graceful.ctx)
		}
		wait, needed := errors.AsType[*catalog.CopyWait](err)
		switch {
		case err == nil:
			return nil
		case !needed:
			h.log.Warn("this node stops before its votes have moved; the others continue if they are a majority",
				"err", err)
			return nil
		case wait.Stalled() && wait.TooFew:
			return h.abandonCopies(wait, "too few nodes stay to take them over")
		case wait.Stalled():
			return h.abandonCopies(wait, fmt.Sprintf("no copy has made progress for %v", wait.Idle.Round(time.Second)))
		case h.graceful.ctx.Err() != nil, errors.Is(err, node.ErrClosed):
			return h.abandonCopies(wait, "the wait for their copies was cut short")
		}
		h.log.Info("this node keeps running until the groups that need it are copied",
			"groups", wait.Groups[:min(len(wait.Groups), maxLoggedGroups)], "count", len(wait.Groups),
			"progress", wait.Progress, "idle", wait.Idle.Round(time.Second))
	}
}

// maxLoggedGroups limits the names in a line of progress. An error has them all.
const maxLoggedGroups = 10

func (h *Host) abandonCopies(wait *catalog.CopyWait, why string) error {
	err := fmt.Errorf("kv: the groups %q have no majority without the nodes that are stopping, and %s; "+
		"keep this node's directory, and start it again", wait.Groups, why)
	h.log.Error("this node stops although groups need it", "err", err)
	return err
}
