package watermill

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

const (
	// noTimeout stands for no limit, which stream.WorkOptions can't express.
	noTimeout = 100 * 365 * 24 * time.Hour
	// defaultStopTimeout lets Close return within a router's default CloseTimeout of 30 s.
	defaultStopTimeout = 25 * time.Second
)

var errClosed = errors.New("watermill: the subscriber is closed")

// NewSubscriber returns a subscriber in a consumer group. Every group receives all messages of a topic.
// The subscriptions of one group share them, in any process, so give each handler of a topic its own
// group.
//
// Each subscription is a call of [stream.Typed.Work] with opts. MaxAttempts and Timeout are unlimited by
// default, as Watermill expects, and StopTimeout is 25 s. An attempt fails on Nack, or if there is no Ack
// two seconds after Timeout.
//
// Subscribe reports invalid names and options, and blocks until the group exists in the store. If Work
// later ends with an error, that is logged and the channel is closed. In a copy of a store, Subscribe
// returns, and messages arrive after [stream.ResumeAll].
//
// Close, like the end of a subscription's context, cancels the contexts of delivered messages. It waits for
// their Ack or Nack for up to StopTimeout and two more seconds, and records the acknowledgements. The other
// messages are delivered again, and use no attempt. Close db after that.
func NewSubscriber(db model.DB, group string, opts stream.WorkOptions) message.Subscriber {
	opts.MaxAttempts = cmp.Or(opts.MaxAttempts, math.MaxInt)
	opts.Timeout = cmp.Or(opts.Timeout, noTimeout)
	opts.StopTimeout = cmp.Or(opts.StopTimeout, defaultStopTimeout)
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
				d := &delivery{subscription: ctx, attempt: attempt, msg: fromStream(job.Message)}
				return d.run(out, s.opts.Timeout != noTimeout)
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
		if !s.opts.StartAtEnd { // In a paused store, such a group is created only after the pause.
			if paused, _, err := consumerkeys.StorePaused(ctx, s.db); paused || err != nil {
				return err
			}
		}
		if err := once.Pause(ctx, tries); err != nil {
			return err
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
