package jetstream

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	api "github.com/nats-io/nats.go/jetstream"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

const (
	queueName = "queue"
	// prefetch is how many messages a node pulls ahead, and how many of its acknowledgements can await
	// their confirmation. LedgerKV's workers have the same limit for both together.
	prefetch = 1024
)

// workQueue is the state of the workqueue.Queue.
type workQueue struct {
	created bool
	backlog atomic.Int64
}

func createQueue(ctx context.Context, js api.JetStream) error {
	s, err := js.CreateStream(ctx, api.StreamConfig{
		Name: queueName, Retention: api.WorkQueuePolicy, Storage: api.FileStorage, Replicas: 3,
	})
	if err != nil {
		return err
	}
	_, err = s.CreateConsumer(ctx, api.ConsumerConfig{
		Durable: queueName, AckPolicy: api.AckExplicitPolicy, MaxAckPending: -1, AckWait: time.Hour,
	})
	return err
}

// Enqueue implements workqueue.Queue.
func (e *embedded) Enqueue(ctx context.Context, n int, body []byte) error {
	s, err := e.Lead(0)
	if err != nil {
		return err
	}
	js := s.clients[0].js
	if !e.queue.created {
		if err := createQueue(ctx, js); err != nil {
			return err
		}
		e.queue.created = true
	}
	acks := make([]api.PubAckFuture, n)
	for i := range acks {
		if acks[i], err = js.PublishAsync(queueName, body); err != nil {
			return err
		}
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
			e.queue.backlog.Add(1)
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Work implements workqueue.Queue. As in LedgerKV, the next handler does not wait for the confirmation.
func (e *embedded) Work(ctx context.Context, node, concurrency int, handle func()) error {
	s, ok := e.Member(node)
	if !ok {
		return load.ErrUnsupported
	}
	consumer, err := s.clients[0].js.Consumer(ctx, queueName, queueName)
	if err != nil {
		return err
	}
	messages, err := consumer.Messages(api.PullMaxMessages(prefetch))
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	context.AfterFunc(ctx, messages.Stop)
	pulled := make(chan api.Msg)
	handlers := make(chan struct{}, concurrency)
	var tasks sync.WaitGroup
	for range concurrency + prefetch {
		tasks.Go(func() {
			for msg := range pulled {
				handle()
				<-handlers
				if err := msg.DoubleAck(ctx); err != nil {
					end(err)
				} else {
					e.queue.backlog.Add(-1)
				}
			}
		})
	}
	for ctx.Err() == nil {
		msg, err := messages.Next()
		if err != nil {
			end(err)
			break
		}
		handlers <- struct{}{}
		pulled <- msg
	}
	close(pulled)
	tasks.Wait()
	return context.Cause(ctx)
}

// Backlog implements workqueue.Queue.
func (e *embedded) Backlog(context.Context) (uint64, error) {
	return uint64(max(e.queue.backlog.Load(), 0)), nil
}
