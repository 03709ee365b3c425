package stream_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// explosive panics with itself, which package fmt does not survive.
type explosive struct{}

func (e explosive) Error() string { panic(e) }

// touchy can be printed, but not examined.
type touchy struct{}

func (touchy) Error() string { return "touchy" }
func (touchy) Is(error) bool { panic("Is") }
func (touchy) As(any) bool   { panic("As") }

// boxed has a comparable type, whatever it holds.
type boxed struct{ value any }

func (boxed) Error() string { return "boxed" }

var brokenErrors = map[string]error{
	"nil pointer":         (*strconv.NumError)(nil),
	"wrapped nil pointer": fmt.Errorf("parsing: %w", (*strconv.NumError)(nil)),
	"Error panics":        explosive{},
	"Is and As panic":     touchy{},
	"uncomparable":        boxed{[]int{1}},
}

// withBrokenErrors runs a test for each way to fail a transaction with each of brokenErrors.
func withBrokenErrors(t *testing.T, test func(f fixture, fail func(*kv.Tx) error)) {
	for name, broken := range brokenErrors {
		for how, fail := range map[string]func(*kv.Tx) error{
			"return": func(*kv.Tx) error { return broken },
			"panic":  func(*kv.Tx) error { panic(broken) },
			"Fail": func(tx *kv.Tx) error {
				tx.Fail(broken)
				return broken
			},
		} {
			t.Run(name+" "+how, func(t *testing.T) { embedded(t, func(f fixture) { test(f, fail) }) })
		}
	}
}

// strictHandler prints errors as many logging libraries do, without recovering from a panic.
type strictHandler struct{ slog.Handler }

func (strictHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h strictHandler) WithAttrs([]slog.Attr) slog.Handler     { return h }

func (strictHandler) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if err, ok := a.Value.Resolve().Any().(error); ok {
			_ = err.Error()
		}
	}
	return nil
}

var strict = slog.New(strictHandler{slog.DiscardHandler})

func TestWorkersSurviveTheMethodsOfAnError(t *testing.T) {
	withBrokenErrors(t, func(f fixture, fail func(*kv.Tx) error) {
		var attempts atomic.Int32
		handle := func(ctx context.Context, job stream.Job[int]) error {
			attempts.Add(1)
			if job.Attempt == 1 {
				return job.Commit(ctx, fail)
			}
			return nil
		}
		jobs := stream.New[int]("jobs")
		require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			jobs.Append(tx, 1)
			return nil
		}))
		f.background(func(ctx context.Context) error {
			return jobs.Work(ctx, f.db, "c", stream.WorkOptions{Logger: strict}, handle)
		})
		time.Sleep(10 * time.Second)
		require.EqualValues(f, 2, attempts.Load())
	})
}

func TestAConsumerSurvivesTheMethodsOfAnError(t *testing.T) {
	withBrokenErrors(t, func(f fixture, fail func(*kv.Tx) error) {
		var failures, handled atomic.Int32
		opts := stream.Options{Logger: strict, MaxAttempts: 2}
		opts.OnFailure = func(tx *kv.Tx, msg stream.Message, cause error) error {
			if failures.Add(1) == 1 {
				return fail(tx)
			}
			return stream.DeadLetter("dead")(tx, msg, cause)
		}
		f.publish("bad", "good")
		f.background(func(ctx context.Context) error {
			return stream.ConsumeWith(ctx, f.db, "in", "c", opts, func(tx *kv.Tx, msg stream.Message) error {
				if string(msg.Body) == "bad" {
					return fail(tx)
				}
				handled.Add(1)
				return nil
			})
		})
		time.Sleep(10 * time.Second)
		require.EqualValues(f, 2, failures.Load())
		require.EqualValues(f, 1, handled.Load())
	})
}

func TestOnFailureGetsTheHandlersOwnError(t *testing.T) {
	embedded(t, func(f fixture) {
		own, causes := errors.New("own"), make(chan error, 1)
		opts := stream.Options{Logger: quiet, MaxAttempts: 1}
		opts.OnFailure = func(_ *kv.Tx, _ stream.Message, cause error) error {
			causes <- cause
			return nil
		}
		f.publish("bad")
		f.background(func(ctx context.Context) error {
			return stream.ConsumeWith(ctx, f.db, "in", "c", opts, func(*kv.Tx, stream.Message) error { return own })
		})
		require.Same(f, own, <-causes)
	})
}
