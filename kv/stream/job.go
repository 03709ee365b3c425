package stream

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Job is one attempt to handle a message. The handler may keep or modify its slices.
type Job[T any] struct {
	Value T
	// Message has the key and the headers, except for those of [After] and [At].
	Message Message
	// Attempt is 1 for the first attempt. A crash also counts for the messages that the instance was
	// about to start. A snooze or a clean stop does not count.
	Attempt int

	attempt committer
}

type committer interface {
	Commit(context.Context, func(*txn.Tx) error) error
}

// IdempotencyKey returns a key that is unique among consumers and stores, and the same in every attempt at the job;
// see [model.Message.IdempotencyKey].
func (j Job[T]) IdempotencyKey() string { return j.Message.IdempotencyKey() }

// Commit is like txn.Update, but its transaction also acknowledges the message. Of all attempts at a
// message, at most one commits. Commit fails once the attempt has timed out or returned, or the message
// has gone to another instance.
//
// Call Commit last, and return its error. Once it has succeeded, the message is finished whatever the
// handler returns, and the next message of its key can start.
func (j Job[T]) Commit(ctx context.Context, fn func(tx *txn.Tx) error) error {
	if j.attempt == nil {
		return invalid("job", "expected one that Work has passed to a handler, or one from NewTestJob")
	}
	return j.attempt.Commit(ctx, fn)
}

// NewTestJob returns a first attempt for a unit test that calls a handler directly. Its Commit runs on db, and
// succeeds at most once. The test can set the job's other fields.
func NewTestJob[T any](db model.DB, value T) Job[T] {
	return Job[T]{Value: value, Attempt: 1, attempt: &testAttempt{db: db}}
}

type testAttempt struct {
	db    model.DB
	taken atomic.Bool
}

func (a *testAttempt) Commit(ctx context.Context, fn func(*txn.Tx) error) error {
	if a.taken.Swap(true) {
		return errors.New("stream: Commit was already called for this job; nothing was written")
	}
	err := txn.Update(ctx, a.db, fn)
	a.taken.Store(err == nil)
	return err
}

// ErrPermanent makes a job a dead letter at once, if its handler returns an error that wraps it:
//
//	return fmt.Errorf("%w: no such address", stream.ErrPermanent)
var ErrPermanent = errors.New("permanent failure")

// Snooze is an error that a handler returns, or wraps, to be called again after this time:
//
//	return stream.Snooze(time.Minute)
//
// The attempt does not count, and later jobs with the same key keep waiting.
type Snooze time.Duration

// Error describes the snooze.
func (s Snooze) Error() string { return fmt.Sprint("snoozed for ", time.Duration(s)) }

// classify returns what a handler's error asks for. A snooze wins, because it can't lose a job.
func classify(err error) (_ policy.Result, snooze time.Duration) {
	if snooze, ok := errors.AsType[Snooze](err); ok {
		return policy.Snoozed, time.Duration(snooze)
	}
	if errors.Is(err, ErrPermanent) {
		return policy.Rejected, 0
	}
	return policy.Failed, 0
}
