package stream

import (
	"context"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers"
)

// JobState says what an unfinished job is doing.
type JobState string

// The states of an unfinished job.
const (
	// JobRunning means that an instance is handling the job, or is about to.
	JobRunning JobState = "running"
	// JobRetrying means that the job has failed, and waits for its next attempt.
	JobRetrying JobState = "retrying"
	// JobDelayed means that the job was appended with a delay, or was snoozed.
	JobDelayed JobState = "delayed"
	// JobWaiting means that the job waits for a free handler, or for an earlier job with the same key.
	JobWaiting JobState = "waiting"
)

// JobInfo describes a job of workers that is neither finished nor dead.
type JobInfo struct {
	// Message.Offset identifies the job for RetryNow and Cancel.
	Message Message
	State   JobState
	// Attempts counts the failed attempts. Error describes the last one in at most 1 KiB, unless the job is running.
	Attempts int
	Error    string
	// Due is when a delayed or retrying job may run. It is zero after RetryNow.
	Due time.Time
	// Instance is the WorkOptions.Instance of a running job.
	Instance string
}

// Jobs yields the unfinished jobs of a consumer's workers that are in one of the states, or all of them if no state is
// given. Running jobs come first, then those that the workers have set aside, by due time, and then the others. The
// states are read at one revision, and a job that finishes during the iteration may be left out.
//
// An error, such as ErrNoConsumer, ends the sequence.
func Jobs(ctx context.Context, db model.DB, stream, name string, states ...JobState) iter.Seq2[JobInfo, error] {
	return func(yield func(JobInfo, error) bool) {
		id := consumerID{stream, name}
		names, err := stateNames(states)
		if err == nil {
			err = id.mustExist(ctx, db)
		}
		if err != nil {
			yield(JobInfo{}, err)
			return
		}
		for j, err := range id.workers(db).Jobs(ctx, names) {
			if !yield(JobInfo{j.Message, JobState(j.State), j.Attempts, j.Error, j.Due, j.Instance}, err) {
				return
			}
		}
	}
}

func stateNames(states []JobState) (names []string, _ error) {
	for _, state := range states {
		switch name := string(state); name {
		case workers.Running, workers.Retrying, workers.Delayed, workers.Waiting:
			names = append(names, name)
		default:
			return nil, invalid("state", "expected running, retrying, delayed or waiting, found %.40q", name)
		}
	}
	return names, nil
}

// RetryNow ends the backoff, delay or snooze of the jobs at the given offsets. They keep their attempts, and still
// wait for earlier jobs with the same key. A running job stays as it is. A retry with attempts to spare also stops
// waiting for a busy instance that it has not tried.
//
// If an offset has no unfinished job, RetryNow acts on the others and fails with model.ErrNotFound. It fails for a
// delayed job that the workers have not read yet. One call reads through the jobs that the workers have set aside,
// so pass many offsets at once.
func RetryNow(ctx context.Context, db model.DB, stream, name string, offsets ...uint64) error {
	id := consumerID{stream, name}
	if err := id.mustExist(ctx, db); err != nil {
		return err
	}
	return id.workers(db).RetryNow(ctx, offsets)
}

// Cancel removes the unfinished jobs at the given offsets, without making dead letters of them. Once it has returned,
// they are assigned no further attempt. The context of a running handler is canceled, but the handler may still
// succeed or commit. The next job with the same key runs when it has returned, or is abandoned after its Timeout.
//
// Cancel works whether or not instances are running, and treats its offsets as [RetryNow] does. A canceled job counts
// in [ConsumerInfo] until its turn comes. At most 16,384 can wait for that; use [MoveConsumer] to skip more. While a
// quota is full, Cancel acts on the lowest offsets for as long as that frees space. It may then fail with
// model.ErrQuota; repeat it for the others.
func Cancel(ctx context.Context, db model.DB, stream, name string, offsets ...uint64) error {
	id := consumerID{stream, name}
	if err := id.mustExist(ctx, db); err != nil {
		return err
	}
	return id.workers(db).Cancel(ctx, offsets)
}

// Pause keeps a consumer's workers from getting further jobs, also after a restart, until [Resume] is called. Running
// handlers finish, and jobs that an instance has prefetched can start for one more second. Pause fails until Work has
// created the consumer, and for a consumer of Consume.
func Pause(ctx context.Context, db model.DB, stream, name string) error {
	return consumerID{stream, name}.setPaused(ctx, db, true)
}

// Resume undoes [Pause]. It does nothing if the workers are not paused. A paused store also needs [ResumeAll].
func Resume(ctx context.Context, db model.DB, stream, name string) error {
	return consumerID{stream, name}.setPaused(ctx, db, false)
}

func (id consumerID) setPaused(ctx context.Context, db model.DB, paused bool) error {
	if err := id.mustExist(ctx, db); err != nil {
		return err
	}
	return id.workers(db).SetPaused(ctx, paused)
}
