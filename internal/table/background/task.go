package background

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Task is work on a store that outlasts the call which begins it. It has one run at a time.
type Task struct {
	mu sync.Mutex
	// running is nil between runs.
	running *Run
	tried   atomic.Bool
}

// Run is one attempt at a task.
type Run struct {
	owner *Owner
	// done is closed once err is set.
	done chan struct{}
	err  error
}

// Start begins a run unless one is in progress, and returns the run. That keeps the values of ctx, which a wrapper of
// the store may need, but ends only with the work or the store. A host waits for it when it closes.
func (t *Task) Start(ctx context.Context, db model.DB, owner *Owner, work func(context.Context) error) *Run {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running != nil {
		return t.running
	}
	run := &Run{owner: owner, done: make(chan struct{})}
	t.running = run
	t.tried.Store(true)
	go func() {
		defer t.end(run)
		fault.Catch(&run.err, func() error { return txscope.WhileOpen(context.WithoutCancel(ctx), db, work) })
	}()
	return run
}

// Tried reports whether a run has begun, unless that has ended with a session, such as that of a request.
func (t *Task) Tried() bool { return t.tried.Load() }

func (t *Task) end(run *Run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running = nil
	if errors.Is(run.err, model.ErrSessionEnded) {
		t.tried.Store(false)
	}
	close(run.done)
}

// Wait returns the result of the run, or the error of ctx. The run continues in that case.
func (r *Run) Wait(ctx context.Context) error {
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// IsForeignFailure reports whether another owner's run has failed. The cause may be that one's function, wrapper or
// session, so a caller has to try for itself.
func (r *Run) IsForeignFailure(own *Owner) bool {
	select {
	case <-r.done:
		return r.err != nil && r.owner != own
	default:
		return false
	}
}
