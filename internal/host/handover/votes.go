package handover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node"
)

// leaveTimeout limits the wait for this node's votes to move, unless a group depends on the node.
const leaveTimeout = 5 * time.Second

// Leave hands the node's votes to spares, and blocks while groups that need the node are being copied. It fails if it
// leaves a group without a majority that other nodes were to take over.
func Leave(ctx context.Context, n *instance.Node, log *slog.Logger) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, leaveTimeout)
		err := n.Leave(attempt)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			// The node still has votes, and a replica that seems to stay may have failed.
			err = n.ConfirmLeaving(ctx)
		}
		wait, needed := errors.AsType[*catalog.CopyWait](err)
		switch {
		case err == nil:
			return nil
		case !needed:
			log.Warn("this node stops before its votes have moved; the others continue if they are a majority",
				"err", err)
			return nil
		case wait.Stalled() && wait.TooFew:
			return abandonCopies(log, wait, "too few nodes stay to take them over")
		case wait.Stalled():
			return abandonCopies(log, wait, fmt.Sprintf("no copy has made progress for %v", wait.Idle.Round(time.Second)))
		case ctx.Err() != nil, errors.Is(err, node.ErrClosed):
			return abandonCopies(log, wait, "the wait for their copies was cut short")
		}
		log.Info("this node keeps running until the groups that need it are copied",
			"groups", wait.Groups[:min(len(wait.Groups), maxLoggedGroups)], "count", len(wait.Groups),
			"progress", wait.Progress, "idle", wait.Idle.Round(time.Second))
	}
}

// maxLoggedGroups limits the names in a line of progress. An error has them all.
const maxLoggedGroups = 10

func abandonCopies(log *slog.Logger, wait *catalog.CopyWait, why string) error {
	err := fmt.Errorf("kv: the groups %q have no majority without the nodes that are stopping, and %s; "+
		"keep this node's directory, and start it again", wait.Groups, why)
	log.Error("this node stops although groups need it", "err", err)
	return err
}
