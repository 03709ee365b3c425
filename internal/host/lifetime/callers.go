package lifetime

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/node"
)

// WhileOpen calls do with a context that ends when the host begins to close, as kv.Store.WhileOpen describes.
func (l *Lifetime) WhileOpen(ctx context.Context, do func(context.Context) error) error {
	if !l.addCaller() {
		return node.ErrClosed
	}
	defer l.removeCaller()
	// Workers run inside this call, and size their buffers from the host's memory limit.
	open, cancel := context.WithCancelCause(memlimit.WithHeap(ctx, l.heap))
	defer cancel(nil)
	defer context.AfterFunc(l.closing.ctx, func() { cancel(node.ErrClosed) })()
	err := do(open)
	if err != nil && open.Err() != nil && ctx.Err() == nil {
		if errors.Is(err, node.ErrUncertain) {
			return fmt.Errorf("%w: %w", node.ErrUncertain, fault.Reason(node.ErrClosed))
		}
		return node.ErrClosed
	}
	return err
}

// addCaller registers a call of WhileOpen, unless the host is closing.
func (l *Lifetime) addCaller() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing.ctx.Err() != nil {
		return false
	}
	l.callers.Add(1)
	return true
}

func (l *Lifetime) removeCaller() {
	l.callers.Add(-1)
	select {
	case l.callerReturned <- struct{}{}:
	default:
	}
}

// AwaitCallers waits until the calls of WhileOpen have returned, and reports whether they have. It
// gives up at the deadline, or when ctx ends.
func (l *Lifetime) AwaitCallers(ctx context.Context, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for l.callers.Load() > 0 && ctx.Err() == nil {
		select {
		case <-l.callerReturned:
		case <-ctx.Done():
		}
	}
	return l.callers.Load() == 0
}
