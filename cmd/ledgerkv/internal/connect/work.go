package connect

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// WorkHelp ends the help of the verbs that use a Work.
const WorkHelp = `

Without --timeout, the command goes on while it makes progress. --timeout limits the whole command.`

const (
	// stallGrace lets a request's own timeout come first, because its error has the node's reason.
	stallGrace = 500 * time.Millisecond
	// answerMargin covers the time by which a node ends a request before the client's deadline.
	answerMargin = 250 * time.Millisecond
	// lengthyRequestLimit stands for no limit, which the client's options can't express.
	lengthyRequestLimit = 30 * 24 * time.Hour
)

// Work is the progress of a command whose work grows with the data. It is safe for concurrent use.
type Work struct {
	activity *output.Activity
	timeout  time.Duration

	mu sync.Mutex
	// done describes what was done, and is empty before any progress. advanced is activity.Busy at the last progress.
	done     string
	advanced time.Duration
}

// WithWork is With for a command whose work grows with the data. An explicit --timeout limits the whole command.
// Without one, f's context ends once f has reported no progress for the default timeout, not counting the time that it
// has waited for the reader of its output. A terminal shows the progress.
func (c *Flags) WithWork(
	ctx context.Context, call *cli.Call, f func(context.Context, *client.Client, *Work) error,
) error {
	return c.withWork(ctx, call, c.Timeout, f)
}

// WithLengthyWork is WithWork for work that is a single request. The client sets no limit on a request, so f must poll
// for evidence of progress, and should give its other requests a context from Brief.
func (c *Flags) WithLengthyWork(
	ctx context.Context, call *cli.Call, f func(context.Context, *client.Client, *Work) error,
) error {
	return c.withWork(ctx, call, lengthyRequestLimit, f)
}

// ReadWithWork is Read for a command whose work grows with the data.
func (c *Flags) ReadWithWork(
	ctx context.Context, call *cli.Call, f func(context.Context, model.DB, *Work) error,
) error {
	if !call.AnyGiven("dir") {
		return c.WithWork(ctx, call, func(ctx context.Context, cl *client.Client, w *Work) error { return f(ctx, cl, w) })
	}
	w := c.startWork(call, "reading")
	defer w.activity.Stop()
	return c.Read(ctx, call, func(ctx context.Context, db model.DB) error { return f(ctx, db, w) })
}

func (c *Flags) startWork(call *cli.Call, text string) *Work {
	return &Work{activity: output.StartActivity(&call.Out, &call.Err, text), timeout: c.Timeout}
}

func (c *Flags) withWork(
	ctx context.Context, call *cli.Call, requestLimit time.Duration, f func(context.Context, *client.Client, *Work) error,
) error {
	cl, err := c.connect(requestLimit)
	if err != nil {
		return err
	}
	defer cl.Close()
	w := c.startWork(call, "waiting for the cluster")
	defer w.activity.Stop()
	run := func(ctx context.Context) error { return f(ctx, cl, w) }
	if !call.AnyGiven("timeout") {
		return c.Explain(w.whileAdvancing(ctx, run))
	}
	deadline := time.Now().Add(c.Timeout)
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err = run(limited)
	if done, advancing := w.advancing(); advancing && isTimeout(err) && time.Until(deadline) < answerMargin {
		ended := fmt.Errorf("--timeout %v ended the command while it was making progress: %s; "+
			"run it again without --timeout, or with a longer one", c.Timeout, done)
		if errors.Is(err, client.ErrUncertain) {
			return c.Explain(fmt.Errorf("%w\n%w", ended, client.ErrUncertain))
		}
		return ended
	}
	return c.Explain(err)
}

// isTimeout reports whether a deadline may be the cause of an error.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrUnavailable) ||
		errors.Is(err, client.ErrUncertain)
}

// Brief limits a step that does not grow with the data to the default timeout, unless ctx has a deadline.
func Brief(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, limited := ctx.Deadline(); limited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

// Progress reports that the command has advanced. The text says all that it has done, such as "read 7 keys".
func (w *Work) Progress(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done = fmt.Sprintf(format, args...)
	w.advanced = w.activity.Busy()
	w.activity.Set(w.done)
}

// Poll calls probe at intervals, from another goroutine, until stop is called. The first call is after one interval,
// so a short request causes none.
func (w *Work) Poll(ctx context.Context, probe func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for clock.Sleep(ctx, min(500*time.Millisecond, w.timeout/8)) == nil {
			probe(ctx)
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

// state returns what was done, and for how long the command has waited for the cluster since.
func (w *Work) state() (done string, idle time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.done, w.activity.Busy() - w.advanced
}

// advancing returns what was done, and whether the last progress is too recent to suspect the cluster.
func (w *Work) advancing() (done string, _ bool) {
	done, idle := w.state()
	return done, done != "" && idle < min(max(w.timeout/2, time.Second), defaultTimeout)
}

// whileAdvancing calls run with a context that ends when the work has stalled.
func (w *Work) whileAdvancing(ctx context.Context, run func(context.Context) error) error {
	watched, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := w.Poll(watched, func(context.Context) {
		if _, idle := w.state(); idle >= w.timeout+stallGrace {
			cancel(context.DeadlineExceeded)
		}
	})
	err := run(watched)
	stop()
	switch {
	case err == nil, ctx.Err() != nil:
		return err
	case watched.Err() != nil:
		err = fmt.Errorf("%w: %w", stallError{w.timeout}, err)
	case !isTimeout(err):
		return err
	}
	if done, _ := w.state(); done != "" {
		return FailedAfter(done, err)
	}
	return err
}

// stallError is why a command without --timeout gives up.
type stallError struct{ after time.Duration }

// Error implements error.
func (e stallError) Error() string { return fmt.Sprintf("no progress for %v", e.after) }

// Unwrap makes it a timeout.
func (e stallError) Unwrap() error { return context.DeadlineExceeded }
