package workqueue

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// These kinds are not operations of load.Cluster. They say which interface a system's clusters implement.
const (
	// Work stands for Queue.
	Work load.Kind = "work"
	// Wait stands for Waiting.
	Wait load.Kind = "wait"
	// Retry stands for Retrying.
	Retry load.Kind = "retry"
)

// Queue is a load.Cluster in the shape ThreeNodes with a work queue, which removes acknowledged messages.
type Queue interface {
	// Enqueue adds n messages durably. It is not called concurrently.
	Enqueue(ctx context.Context, n int, body []byte) error
	// Work runs up to concurrency calls of handle on a node, one for each message, until ctx ends.
	Work(ctx context.Context, node, concurrency int, handle func()) error
	// Backlog counts the messages whose acknowledgement the cluster has not confirmed.
	Backlog(ctx context.Context) (uint64, error)
}

// Waiting is a Queue with delayed messages and idle consumers.
type Waiting interface {
	Queue
	// EnqueueDelayed is like Enqueue. Its messages leave the backlog when workers have set them aside.
	EnqueueDelayed(ctx context.Context, n int, body []byte, delay time.Duration) error
	// Idle runs a consumer of its own stream until ctx ends. It calls ready, at least once, when the
	// consumer has received the only message.
	Idle(ctx context.Context, number int, ready func()) error
}

// Retrying is a Queue whose messages can have keys, and whose handlers can fail.
type Retrying interface {
	Queue
	// EnqueueKeyed is like Enqueue, with a message for each key. Those with the same key run in order, unless it is "".
	EnqueueKeyed(ctx context.Context, keys []string, body []byte) error
	// WorkRetrying is like Work. It retries a message after each backoff until handle succeeds. Attempts count from 1.
	WorkRetrying(
		ctx context.Context, node, concurrency int, backoff func(attempt int) time.Duration,
		handle func(attempt int) error,
	) error
}
