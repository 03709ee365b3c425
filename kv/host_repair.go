package kv

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// repairWait is how long Host.Open waits for the repair of groups that are not required.
	repairWait = 5 * time.Second
	// requiredRepairWait is how often it checks that the repair of a required group makes progress.
	requiredRepairWait = time.Minute
	// reopenPause is the time between two attempts to open a repaired group.
	reopenPause = time.Second
)

// openRepaired opens the groups at the given indexes of the options, as soon as the node has
// repaired them. It waits for those that are required, and for a short time for the others.
func (h *Host) openRepaired(n *node.Node, groups []int) error {
	if len(groups) == 0 {
		return nil
	}
	outcomes := make([]chan error, len(groups))
	for k, i := range groups {
		outcomes[k] = make(chan error, 1)
		h.goWithNode("open a repaired group", func(context.Context) error {
			group, store, err := h.reopenGroup(n, i)
			err = errors.Join(err, h.publishDeclared(i, group, store, err))
			outcomes[k] <- err
			return err
		})
	}
	short, cancel := context.WithTimeout(h.nodeClosing(), repairWait)
	defer cancel()
	for k, i := range groups {
		if opts := &h.opts.Groups[i]; opts.Required {
			if err := h.awaitRequired(n, opts.ID, outcomes[k]); err != nil {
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
func (h *Host) awaitRequired(n *node.Node, id node.GroupID, outcome <-chan error) error {
	for {
		select {
		case err := <-outcome:
			return err
		case <-h.nodeClosing().Done():
			return ErrClosed
		case <-time.After(requiredRepairWait):
			if stuck, ok := errors.AsType[*node.RepairingError](n.Repairing(id)); ok && stuck.Missing != "" {
				return stuck
			}
		}
	}
}

// reopenGroup opens a group after its repair, which may reveal further damage.
func (h *Host) reopenGroup(n *node.Node, i int) (*node.Group, *Store, error) {
	ctx := h.nodeClosing()
	for {
		if err := n.AwaitRepair(ctx, h.opts.Groups[i].ID); err != nil {
			return nil, nil, ErrClosed
		}
		group, store, err := h.openGroup(n, h.groupOptions(i))
		if !errors.As(err, new(*node.RepairingError)) {
			return group, store, err
		}
		if clock.Sleep(ctx, reopenPause) != nil {
			return nil, nil, ErrClosed
		}
	}
}
