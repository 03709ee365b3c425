package watermill

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/internal/api/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// ackGrace is how long a message can still be acknowledged after its context has ended.
const ackGrace = 2 * time.Second

var (
	errClosed = errors.New("watermill: the subscriber is closed")
	errNacked = errors.New("watermill: the message was rejected with Nack")
)

// NewSubscriber returns a subscriber in a consumer group. Every group receives all messages of a topic.
// The subscriptions of one group share them, in any process, so give each handler of a topic its own
// group.
//
// Each subscription is a call of [stream.Typed.Work] with opts, except that MaxAttempts is unlimited by
// default, as Watermill expects. An attempt fails on Nack, or if Timeout passes or the subscription
// ends before Ack.
//
// Subscribe reports invalid names and options, and blocks until the group exists in the store. If Work
// later ends with an error, that is logged and the channel is closed.
//
// Close cancels the contexts of delivered messages, waits up to two seconds for their Ack, and records
// the acknowledgements. Close db after that.
func NewSubscriber(db model.DB, group string, opts stream.WorkOptions) message.Subscriber {
	opts.MaxAttempts = cmp.Or(opts.MaxAttempts, math.MaxInt)
	open, cancel := context.WithCancel(context.Background())
	return &subscriber{db: db, group: group, opts: opts, open: open, cancel: cancel}
}

type subscriber struct {
	db    model.DB
	group string
	opts  stream.WorkOptions

	// mu keeps subscriptions from starting once open has ended.
	mu            sync.Mutex
	open          context.Context
	cancel        context.CancelFunc
	subscriptions sync.WaitGroup
}

func (s *subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	if err := s.validate(topic); err != nil {
		return nil, err
	}
	ctx, end := context.WithCancelCause(ctx)
	out := make(chan *message.Message)
	s.mu.Lock()
	if s.open.Err() != nil {
		s.mu.Unlock()
		end(errClosed)
		return nil, errClosed
	}
	s.subscriptions.Go(func() {
		defer close(out)
		defer context.AfterFunc(s.open, func() { end(errClosed) })()
		end(stream.New[[]byte](topic).Work(ctx, s.db, s.group, s.opts,
			func(attempt context.Context, job stream.Job[[]byte]) error {
				return deliver(ctx, attempt, fromStream(job.Message), out)
			}))
	})
	s.mu.Unlock()
	if err := s.awaitGroup(ctx, topic); err != nil {
		end(err)
		return nil, context.Cause(ctx)
	}
	return out, nil
}

// validate lets Work check its arguments, which it does even if its context has ended.
func (s *subscriber) validate(topic string) error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	db := &struct{ model.DB }{s.db} // Hides the session of running consumers, which Work would join.
	err := stream.New[[]byte](topic).Work(ended, db, s.group, s.opts,
		func(context.Context, stream.Job[[]byte]) error { return context.Canceled })
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// awaitGroup waits until the group has a position. Before that, StartAtEnd and the retention
// RemoveConsumed would make it miss messages.
func (s *subscriber) awaitGroup(ctx context.Context, topic string) error {
	// stream.Consumers would need the right to read the other consumers.
	record := []byte(consumerkeys.OfStream(topic) + s.group + "/offset")
	for tries := 0; ; tries++ {
		if _, err := s.db.Get(ctx, record); !errors.Is(err, model.ErrNotFound) {
			return err
		}
		if err := once.Pause(ctx, tries); err != nil {
			return err
		}
	}
}

// deliver sends a message, and returns nil once it is acknowledged.
func deliver(subscription, attempt context.Context, msg *message.Message, out chan<- *message.Message) error {
	ctx, cancel := context.WithCancel(attempt)
	defer cancel()
	defer context.AfterFunc(subscription, cancel)()
	msg.SetContext(ctx)
	select {
	case out <- msg:
	case <-ctx.Done():
		return errors.New("watermill: nobody has received the message from the subscription's channel")
	}
	var overdue <-chan time.Time
	for ended := ctx.Done(); ; ended = nil {
		select {
		case <-msg.Acked():
			return nil
		case <-msg.Nacked():
			return errNacked
		case <-ended:
			overdue = time.After(ackGrace)
		case <-overdue:
			return errors.New("watermill: the message's context has ended without Ack or Nack")
		}
	}
}

func (s *subscriber) Close() error {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.subscriptions.Wait()
	return nil
}
