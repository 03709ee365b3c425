package instance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// StartJoin starts joining the cluster in the background, if the node needs to. All its groups must be open.
func (n *Node) StartJoin() {
	n.WhileOpen(n.joining.StartJoiner)
}

// WaitJoined blocks until [Node.Joining] returns nil or a refusal, the node is closed, or ctx is done.
func (n *Node) WaitJoined(ctx context.Context) error {
	t := time.NewTicker(n.Opts.TickInterval)
	defer t.Stop()
	for {
		status := n.Joining()
		if status == nil || errors.Is(status, config.ErrJoinRefused) {
			return status
		}
		select {
		case <-t.C:
		case <-n.Stop:
			return config.ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("%w (gave up waiting: %w)", status, ctx.Err())
		}
	}
}

// Joining returns what the node waits for to join its cluster or to be ready, or why it was refused. It does not block.
func (n *Node) Joining() error { return n.joining.Status() }
