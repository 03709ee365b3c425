package opener

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// repairWait is how long OpenRepaired waits for the repair of groups that are not required.
	repairWait = 5 * time.Second
	// requiredRepairWait is how often it checks that the repair of a required group makes progress.
	requiredRepairWait = time.Minute
	// reopenPause is the time between two attempts to open a repaired group.
	reopenPause = time.Second
)

// OpenRepaired opens the groups at the given indexes of the declared ones, as soon as the node has
// repaired them. It waits for those that are required, and for a short time for the others.
func (o *Opener) OpenRepaired(indexes []int) error {
	if len(indexes) == 0 {
		return nil
	}
	outcomes := make([]chan error, len(indexes))
	for k, i := range indexes {
		outcomes[k] = make(chan error, 1)
		o.Life.GoWithNode("open a repaired group", func(context.Context) error {
			g := o.reopen(i)
			err := errors.Join(g.Err, o.publishDeclared(g, o.Groups.Declared()[i].Required))
			outcomes[k] <- err
			return err
		})
	}
	short, cancel := context.WithTimeout(o.Life.NodeClosing(), repairWait)
	defer cancel()
	for k, i := range indexes {
		if opts := &o.Groups.Declared()[i]; opts.Required {
			if err := o.awaitRequired(opts.ID, outcomes[k]); err != nil {
				return err
			}
			continue
		}
		select {
		case <-outcomes[k]:
		case <-short.Done():
		}
	}
	return nil
}

// awaitRequired returns the outcome of opening a group, or why its repair can't proceed.
func (o *Opener) awaitRequired(id node.GroupID, outcome <-chan error) error {
	for {
		select {
		case err := <-outcome:
			return err
		case <-o.Life.NodeClosing().Done():
			return node.ErrClosed
		case <-time.After(requiredRepairWait):
			if stuck, ok := errors.AsType[*node.RepairingError](o.Node.Repairing(id)); ok && stuck.Missing != "" {
				return stuck
			}
		}
	}
}

// reopen opens a group after its repair, which may reveal further damage.
func (o *Opener) reopen(i int) hosted.Group {
	ctx := o.Life.NodeClosing()
	s := &o.Groups.Declared()[i]
	for o.Node.AwaitRepair(ctx, s.ID) == nil {
		g := o.open(o.Host.Settings(i))
		if !errors.As(g.Err, new(*node.RepairingError)) {
			return g
		}
		if clock.Sleep(ctx, reopenPause) != nil {
			break
		}
	}
	return hosted.Group{ID: s.ID, Name: s.Name, IsStore: s.Store, Err: node.ErrClosed}
}
