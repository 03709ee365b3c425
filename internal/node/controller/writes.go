package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file reads and writes the catalog on a caller's goroutine.

// readCatalog returns the catalog after a linearizable read. It waits for a quorum.
func (c *Loop) readCatalog(ctx context.Context) (*catalog.State, error) {
	c.Demand()
	for {
		err := c.CatalogProblem()
		if err == nil {
			if _, err = c.Replica().Group().Read(ctx); err == nil {
				return c.State(), nil
			}
			err = fmt.Errorf("%w: %w", ErrNoCatalog, err)
		}
		if stopped := c.node.Pause(ctx); stopped != nil {
			return nil, fmt.Errorf("%w (gave up waiting: %w)", err, stopped)
		}
	}
}

// writeCatalog commits the command that build makes of the current catalog, and returns its refusal.
func (c *Loop) writeCatalog(ctx context.Context, build func(*catalog.State) (catalog.Command, error)) error {
	sent := false
	for {
		out, err := c.tryWrite(outcome.Resending(ctx), build)
		if err == nil {
			refusal, _ := out.Result.Data.(error)
			if sent && errors.As(refusal, new(*raft.ChangeError)) { // The earlier attempt may be its cause.
				return config.Uncertain(refusal)
			}
			return refusal
		}
		sent = sent || errors.Is(err, config.ErrUncertain)
		retries := errors.Is(err, config.ErrUncertain) ||
			(errors.Is(err, config.ErrNotLeader) && !errors.Is(err, replica.ErrOutsider))
		if !retries || c.node.Pause(ctx) != nil {
			if sent && !errors.Is(err, config.ErrUncertain) {
				return config.Uncertain(err)
			}
			return err
		}
	}
}

// writeGroups is writeCatalog for a command that depends on which groups exist.
func (c *Loop) writeGroups(ctx context.Context, build func(*catalog.State) (catalog.Command, error)) error {
	if _, err := c.readGroups(ctx); err != nil {
		return err
	}
	return c.writeCatalog(ctx, build)
}

func (c *Loop) tryWrite(
	ctx context.Context, build func(*catalog.State) (catalog.Command, error),
) (model.Proposed, error) {
	s, err := c.readCatalog(ctx)
	if err != nil {
		return model.Proposed{}, err
	}
	command, err := build(s)
	if err != nil {
		return model.Proposed{}, err
	}
	p, err := c.Submit(command)
	if err != nil {
		return model.Proposed{}, err
	}
	out, err := p.Wait(ctx)
	if err == nil {
		if err := c.Replica().Group().WaitApplied(ctx, out.Index); err != nil {
			return out, config.Uncertain(err)
		}
	}
	return out, err
}

// awaitCatalog waits until pending returns nil. If it gives up, the error is ErrUncertain.
func (c *Loop) awaitCatalog(ctx context.Context, pending func(*catalog.State) error) error {
	for {
		why := pending(c.State())
		if why == nil {
			return nil
		}
		if stopped := c.node.Pause(ctx); stopped != nil {
			return fmt.Errorf("%w (gave up waiting: %w)",
				fault.New(fault.Uncertain, why.Error()), fault.Reason(stopped))
		}
	}
}

// submitCommand starts to write a command, unless invalid is set or the catalog is unavailable. It does not block.
func (c *Loop) submitCommand(command catalog.Command, invalid error) (*request.Pending, error) {
	c.Demand()
	if err := cmp.Or(c.CatalogProblem(), invalid); err != nil {
		return nil, err
	}
	return c.Submit(command)
}
