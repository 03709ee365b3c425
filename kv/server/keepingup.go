package server

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

// keepUpInterval is how often a request that waits for a replica checks that it keeps up.
const keepUpInterval = 250 * time.Millisecond

// whileKeepingUp calls do, which waits until this replica has applied an entry, and cancels it if the
// replica is behind. It then returns the reason, which sends the client to another node, unless the
// error of do is uncertain.
func (g *served) whileKeepingUp(ctx context.Context, do func(context.Context) error) error {
	guarded, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(keepUpInterval, func() { // Most requests end sooner.
		for guarded.Err() == nil {
			if reason := g.Group.Group.KeepingUp(); reason != nil {
				cancel(reason)
			}
			select {
			case <-guarded.Done():
			case <-time.After(keepUpInterval):
			}
		}
	}).Stop()
	err := do(guarded)
	if guarded.Err() != nil && errors.Is(err, context.Canceled) && !errors.Is(err, node.ErrUncertain) {
		return context.Cause(guarded)
	}
	return err
}
