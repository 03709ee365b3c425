package watermill

import (
	"context"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// publishGrace is how long Publish goes on without a live context. It outlasts an election.
const publishGrace = 10 * time.Second

// NewPublisher returns a publisher that appends to the streams of db, and creates them if necessary.
//
// Each call of Publish is one txn.Update. It has the limits and errors of a transaction, and returns when
// all messages are durable. Metadata is limited to 255 entries and 32 KiB; the reason
// that the PoisonQueue middleware adds is cut to fit. Close does nothing.
//
// Publish uses the values of the first message's context, and its deadline if that context has not ended
// yet. Middleware and Ack cancel the contexts of messages that are still to be published, so a context that
// has ended or is canceled only limits the wait for the store to ten more seconds.
//
// Publish refuses to poison a message whose handler was interrupted by its subscriber, as on Close. That
// message is delivered again instead.
func NewPublisher(db model.DB) message.Publisher { return publisher{db} }

type publisher struct{ db model.DB }

func (p publisher) Publish(topic string, messages ...*message.Message) error {
	if len(messages) == 0 {
		return nil
	}
	ctx, release := publishContext(messages[0].Context())
	defer release()
	return txn.Update(ctx, p.db, func(tx *txn.Tx) error {
		return NewTxPublisher(tx).Publish(topic, messages...)
	})
}

// publishContext returns a context that ends publishGrace after that of a message, or at a deadline that is
// still ahead.
func publishContext(parent context.Context) (_ context.Context, release func()) {
	ctx := context.WithoutCancel(parent)
	var cancel context.CancelFunc
	if deadline, ok := parent.Deadline(); ok && parent.Err() == nil {
		ctx, cancel = context.WithDeadline(ctx, deadline)
	} else {
		ctx, cancel = context.WithCancel(ctx)
	}
	stop := context.AfterFunc(parent, func() {
		select {
		case <-time.After(publishGrace):
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

func (publisher) Close() error { return nil }

// NewTxPublisher returns a publisher whose messages are appended if and when tx commits, so that they
// need no outbox. An error of Publish also makes tx fail. Once the transaction's function has returned,
// Publish fails with txn.ErrDone. Close does nothing.
//
// Calls of Publish may run concurrently with each other, and with other uses of tx.
func NewTxPublisher(tx *txn.Tx) message.Publisher { return &txPublisher{tx: tx} }

type txPublisher struct {
	mu sync.Mutex
	tx *txn.Tx
}

func (p *txPublisher) Publish(topic string, messages ...*message.Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.tx.Err(); err != nil {
		return err
	}
	to := stream.New[[]byte](topic)
	for _, msg := range messages {
		p.tx.Fail(checkPoisoning(msg))
		opts, err := appendOptions(msg)
		p.tx.Fail(err)
		to.Append(p.tx, msg.Payload, opts...)
	}
	return p.tx.Err()
}

func (*txPublisher) Close() error { return nil }
