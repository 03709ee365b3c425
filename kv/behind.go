package kv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/node"
)

// ErrBehind means that this replica may be missing committed writes; see node.Group.KeepingUp. Use
// another node, or try again later.
var ErrBehind = node.ErrBehind

// keepUpInterval is how often WhileKeepingUp checks the replica.
const keepUpInterval = time.Second

// WhileKeepingUp calls do with a context that is canceled when this replica falls behind or stops.
// Use it for a wait that would otherwise last as long as the fault. The replica is checked once a
// second, beginning one second after the call.
//
// It returns the error of do. If do fails after that cancellation, it returns the reason instead:
// ErrBehind, ErrStateLost, ErrClosed or *FailedError, wrapped in ErrUncertain if do's error was.
func (s *Store) WhileKeepingUp(ctx context.Context, do func(context.Context) error) error {
	guarded, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(keepUpInterval, func() { // Most calls end sooner, and need no goroutine.
		for guarded.Err() == nil {
			if reason := s.group.KeepingUp(); reason != nil {
				cancel(reason)
			}
			select {
			case <-guarded.Done():
			case <-time.After(keepUpInterval):
			}
		}
	}).Stop()
	err := do(guarded)
	switch reason := context.Cause(guarded); {
	case err == nil || reason == nil || ctx.Err() != nil:
		return err
	case errors.Is(err, ErrUncertain):
		return fmt.Errorf("%w: %w", ErrUncertain, fault.Reason(reason))
	default:
		return reason
	}
}
