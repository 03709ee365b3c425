package main

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var messageOperations = []operation{
	{name: "append", calls: withStore(appendMessages)},
	{name: "follow", from: "append", readOnly: true, calls: withStore(follow)},
	{name: "consume", from: "append", calls: withStore(consume)},
	{name: "work", from: "append", calls: withStore(workOff)},
	{name: "retries", calls: withStore(retry)},
	{name: "delete-consumer", from: "retries", calls: withStore(deleteConsumer)},
	{name: "dead-letters", calls: withStore(failJobs)},
	{name: "resend", from: "dead-letters", calls: withStore(resend)},
	{name: "trim-delete", from: "append", calls: withStore(trimAndDelete)},
	{name: "log", calls: withStore(appendAndReadLog)},
}

var jobs = stream.New[[]byte]("jobs")

func appendMessages(ctx context.Context, db *kv.Store) error {
	return enqueue(ctx, db, *dataMiB)
}

func follow(ctx context.Context, db *kv.Store) error {
	return take(valueCount(*dataMiB), db.Stream("jobs").Follow(ctx, 0))
}

func consume(ctx context.Context, db *kv.Store) error {
	return untilCalled(ctx, valueCount(*dataMiB), func(ctx context.Context, called func()) error {
		return stream.Consume(ctx, db, "jobs", "reader", func(*kv.Tx, stream.Message) error {
			called()
			return nil
		})
	})
}

func workOff(ctx context.Context, db *kv.Store) error {
	return work(ctx, db, valueCount(*dataMiB), nil)
}

func retry(ctx context.Context, db *kv.Store) error {
	if err := enqueue(ctx, db, failingMiB()); err != nil {
		return err
	}
	if err := work(ctx, db, valueCount(failingMiB()), errors.New("try again")); err != nil {
		return err
	}
	return take(valueCount(failingMiB()), stream.Jobs(ctx, db, "jobs", "worker"))
}

func deleteConsumer(ctx context.Context, db *kv.Store) error {
	return stream.DeleteConsumer(ctx, db, "jobs", "worker")
}

func failJobs(ctx context.Context, db *kv.Store) error {
	if err := enqueue(ctx, db, failingMiB()); err != nil {
		return err
	}
	if err := work(ctx, db, valueCount(failingMiB()), stream.ErrPermanent); err != nil {
		return err
	}
	return take(valueCount(failingMiB()), stream.DeadLetters(ctx, db, "jobs", "worker"))
}

func resend(ctx context.Context, db *kv.Store) error {
	return errorOf(stream.ResendAll(ctx, db, "jobs", "worker", nil))
}

func trimAndDelete(ctx context.Context, db *kv.Store) error {
	s := db.Stream("jobs")
	return errors.Join(s.Trim(ctx, uint64(valueCount(*dataMiB)/2)), s.Delete(ctx))
}

func appendAndReadLog(ctx context.Context, db *kv.Store) error {
	log := db.CommitLog("log")
	for batch := range batches(*dataMiB) {
		if err := errorOf(log.AppendBatch(ctx, batch, kv.AppendOptions{})); err != nil {
			return err
		}
	}
	return take(valueCount(*dataMiB), log.Records(ctx, kv.FollowOptions{From: 1}))
}

// failingMiB is the size of the jobs that fail, and so are copied into keys. Each takes several writes.
func failingMiB() int { return min(keyMiB()*3/4, 256) }

func enqueue(ctx context.Context, db *kv.Store, mib int) error {
	for batch := range batches(mib) {
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			for _, value := range batch {
				jobs.Append(tx, value)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// work runs n jobs, which all have the same outcome.
func work(ctx context.Context, db *kv.Store, n int, outcome error) error {
	opts := stream.WorkOptions{
		Backoff:     func(int) time.Duration { return time.Hour },
		StopTimeout: time.Minute,
		Logger:      slog.New(slog.DiscardHandler),
	}
	return untilCalled(ctx, n, func(ctx context.Context, called func()) error {
		return jobs.Work(ctx, db, "worker", opts, func(context.Context, stream.Job[[]byte]) error {
			called()
			return outcome
		})
	})
}

// untilCalled ends run's context once it has made n calls.
func untilCalled(ctx context.Context, n int, run func(ctx context.Context, called func()) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var calls atomic.Int64
	err := run(ctx, func() {
		if calls.Add(1) == int64(n) {
			cancel()
		}
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
