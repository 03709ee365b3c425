package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file keeps a name from passing to other data while a node may still serve the former group under it
// (docs/internals/adr/0022). A node that is cut off can't tell a drop from an outage, in which Local reads must work.
//
// The caller enforces the rule, not the catalog's machine, whose replicas must decide as those of release 0.12 do.

// maxFormerWait limits a wait for former nodes if its context has no deadline. It outlasts a node's restart, and the
// time after which automatic membership forgets a silent one.
const maxFormerWait = 10 * time.Minute

func limitFormerWait(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, limited := ctx.Deadline(); limited {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, maxFormerWait)
}

// nodesToAwait returns the nodes that keep other data from taking a name. With replace, the present group is to go.
func (c *Loop) nodesToAwait(s *catalog.State, name string, replace bool) []raft.NodeID {
	ids := s.FormerNodes(name)
	switch present := s.Named(name); {
	case present == nil, present.Dropped:
		return ids
	case !replace:
		return nil // The name is taken, which the write reports.
	default: // Its nodes can confirm the drop only after the swap, so they must at least be up before it.
		ids = append(ids, slices.DeleteFunc(s.Claimants(present), c.node.GroupLoader.isUp)...)
		return slices.Compact(slices.Sorted(slices.Values(ids)))
	}
}

func formerNodesAdvice(ids []raft.NodeID) string {
	return fmt.Sprintf(`the nodes %q may still serve the former data of this name; start or reconnect them or, `+
		`if they are lost, remove them now with "ledgerkv member remove"`, ids)
}

func reportFormerNodes(ctx context.Context, ids []raft.NodeID) {
	fault.ReportProgress(ctx, &fault.Progress{Step: fmt.Sprintf("waiting for %q to give up the former group", ids)})
}

// awaitFormerNodes waits until nodesToAwait is empty. Its error names the nodes that remain.
func (c *Loop) awaitFormerNodes(ctx context.Context, name string, replace bool) error {
	s, err := c.readGroups(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := limitFormerWait(ctx)
	defer cancel()
	for ids := c.nodesToAwait(s, name, replace); len(ids) > 0; ids = c.nodesToAwait(c.State(), name, replace) {
		reportFormerNodes(ctx, ids)
		if stopped := c.node.Pause(ctx); stopped != nil {
			return fmt.Errorf("%s (gave up waiting: %w)", formerNodesAdvice(ids), stopped)
		}
	}
	return nil
}

// unconfirmedDrop returns an error while a node may serve a former group under a name that a new one has taken.
func unconfirmedDrop(s *catalog.State, name string) error {
	if ids := s.FormerNodes(name); len(ids) > 0 {
		return fmt.Errorf("the new group has the name, but %s", formerNodesAdvice(ids))
	}
	return nil
}

// AwaitFormerNodes waits until a restore from another name can take a name. A dry run fails instead of waiting.
func (l *GroupLoader) AwaitFormerNodes(ctx context.Context, name string, replace, dryRun bool) error {
	c := l.node.Catalog
	if !dryRun {
		return c.awaitFormerNodes(ctx, name, replace)
	}
	if ids := c.nodesToAwait(c.State(), name, replace); len(ids) > 0 {
		return errors.New(formerNodesAdvice(ids))
	}
	return nil
}

// ConfirmFormerNodes waits, after such a restore, until no node serves a former group. It fails with ErrUncertain.
func (l *GroupLoader) ConfirmFormerNodes(ctx context.Context, name string) error {
	ctx, cancel := limitFormerWait(ctx)
	defer cancel()
	return l.node.Catalog.awaitCatalog(ctx, func(s *catalog.State) error {
		if ids := s.FormerNodes(name); len(ids) > 0 {
			reportFormerNodes(ctx, ids)
		}
		return unconfirmedDrop(s, name)
	})
}
