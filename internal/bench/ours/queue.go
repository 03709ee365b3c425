package ours

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

const (
	queueName    = "queue"
	consumerName = "bench"
)

var queue = stream.New[[]byte](queueName)

// replica returns the store of a member, which must be in this process.
func (c *cluster) replica(number int) *kv.Store {
	return c.seats[number%len(c.seats)].local.Load().groups[0].store
}

// Enqueue implements workqueue.Queue.
func (c *cluster) Enqueue(ctx context.Context, n int, body []byte) error {
	return c.EnqueueDelayed(ctx, n, body, 0)
}

// EnqueueDelayed implements workqueue.Waiting.
func (c *cluster) EnqueueDelayed(ctx context.Context, n int, body []byte, delay time.Duration) error {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return err
	}
	after := stream.After(delay)
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		for range n {
			queue.Append(tx, body, after)
		}
		return nil
	})
}

// EnqueueKeyed implements workqueue.Retrying.
func (c *cluster) EnqueueKeyed(ctx context.Context, keys []string, body []byte) error {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return err
	}
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		for _, key := range keys {
			queue.Append(tx, body, stream.Key(key))
		}
		return nil
	})
}

// WorkRetrying implements workqueue.Retrying.
func (c *cluster) WorkRetrying(
	ctx context.Context, node, concurrency int, backoff func(int) time.Duration, handle func(attempt int) error,
) error {
	db := c.replica(node)
	if err := db.Stream(queueName).SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	opts := stream.WorkOptions{
		Concurrency: concurrency, MaxAttempts: math.MaxInt, Backoff: backoff, Logger: slog.New(slog.DiscardHandler),
	}
	return queue.Work(ctx, db, consumerName, opts, func(_ context.Context, job stream.Job[[]byte]) error {
		return handle(job.Attempt)
	})
}

// Work implements workqueue.Queue.
func (c *cluster) Work(ctx context.Context, node, concurrency int, handle func()) error {
	db := c.replica(node)
	if err := db.Stream(queueName).SetRetention(ctx, kv.Retention{RemoveConsumed: true}); err != nil {
		return err
	}
	return work(ctx, db, queue, concurrency, handle)
}

func work(ctx context.Context, db kv.DB, s *stream.Typed[[]byte], concurrency int, handle func()) error {
	opts := stream.WorkOptions{Concurrency: concurrency, Logger: slog.New(slog.DiscardHandler)}
	return s.Work(ctx, db, consumerName, opts, func(context.Context, stream.Job[[]byte]) error {
		handle()
		return nil
	})
}

// Backlog implements workqueue.Queue.
func (c *cluster) Backlog(ctx context.Context) (uint64, error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return 0, err
	}
	return backlog(ctx, db, queueName)
}

// backlog returns the number of unfinished jobs in a stream.
func backlog(ctx context.Context, db kv.DB, name string) (uint64, error) {
	for consumer, err := range stream.Consumers(ctx, db, name) {
		if err != nil || consumer.Name == consumerName {
			return consumer.Lag, err
		}
	}
	info, err := db.Stream(name).Info(ctx)
	return info.Next, err
}

// Idle implements workqueue.Waiting. Even numbers use Work, and odd numbers use Consume.
func (c *cluster) Idle(ctx context.Context, number int, ready func()) error {
	db := c.replica(number)
	name := fmt.Sprint("idle-", number)
	if _, err := db.Stream(name).Append(ctx, nil); err != nil {
		return err
	}
	if number%2 == 0 {
		return work(ctx, db, stream.New[[]byte](name), 0, ready)
	}
	opts := stream.Options{Logger: slog.New(slog.DiscardHandler)}
	return stream.ConsumeWith(ctx, db, name, consumerName, opts, func(*kv.Tx, kv.Message) error {
		ready()
		return nil
	})
}
