package watermill_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/delay"
	"github.com/ThreeDotsLabs/watermill/components/forwarder"
	"github.com/ThreeDotsLabs/watermill/components/requeuer"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/sony/gobreaker"
	"github.com/stretchr/testify/require"

	base "github.com/ThreeDotsLabs/watermill"

	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/stream/watermill"
)

var errBad = errors.New("bad")

// app is a router on some Pub/Sub. It records each call of its handler, and each message in "out" and "poison".
type app struct {
	*testing.T
	router *message.Router
	pub    message.Publisher
	sub    message.Subscriber

	mu     sync.Mutex
	events []string
}

func newApp(t *testing.T, pub message.Publisher, sub message.Subscriber) *app {
	return &app{T: t, router: message.NewDefaultRouter(nil), pub: pub, sub: sub}
}

// record returns how often the event has happened.
func (a *app) record(event string) (count int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.events = append(a.events, event)
	for _, e := range a.events {
		if e == event {
			count++
		}
	}
	return count
}

func (a *app) recorded() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Sorted(slices.Values(a.events))
}

// step is the work of a handler. The first call is 1.
type step func(msg *message.Message, call int) error

// handle copies the messages of "in" to "out", with their contexts, if work succeeds.
func (a *app) handle(work step, chain ...message.HandlerMiddleware) {
	a.router.AddHandler("h", "in", a.sub, "out", a.pub, func(msg *message.Message) ([]*message.Message, error) {
		if err := work(msg, a.record("call")); err != nil {
			return nil, err
		}
		return []*message.Message{message.NewMessageWithContext(msg.Context(), "result", nil)}, nil
	}).AddMiddleware(chain...)
}

func (a *app) watch(topics ...string) {
	for _, topic := range topics {
		a.router.AddConsumerHandler(topic, topic, a.sub, func(msg *message.Message) error {
			a.record(strings.TrimSpace(topic + " " + middleware.MessageCorrelationID(msg)))
			return nil
		})
	}
}

func (a *app) poison() message.HandlerMiddleware {
	poison, err := middleware.PoisonQueue(a.pub, "poison")
	require.NoError(a, err)
	return poison
}

func (a *app) requeue() {
	_, err := requeuer.NewRequeuer(requeuer.Config{
		Subscriber: a.sub, SubscribeTopic: "poison", Publisher: a.pub, Router: a.router, Delay: time.Second,
		GeneratePublishTopic: func(requeuer.GeneratePublishTopicParams) (string, error) { return "in", nil },
	}, base.NopLogger{})
	require.NoError(a, err)
}

// start runs the router. The returned function ends its context, and waits for Run. Router.Close would stop
// virtual time if there are several handlers, because those that finish wait for its mutex.
func (a *app) start() (stop func()) {
	ctx, cancel := context.WithCancel(a.Context())
	done := make(chan error, 1)
	go func() { done <- a.router.Run(ctx) }()
	<-a.router.Running()
	return func() {
		cancel()
		require.NoError(a, <-done)
	}
}

func fails(times int) step {
	return func(_ *message.Message, call int) error {
		if call <= times {
			return errBad
		}
		return nil
	}
}

func sleeps(d time.Duration) step {
	return func(*message.Message, int) error {
		time.Sleep(d)
		return nil
	}
}

// waits is like sleeps, but fails when the message's context ends.
func waits(d time.Duration) step {
	return func(msg *message.Message, _ int) error {
		select {
		case <-time.After(d):
			return nil
		case <-msg.Context().Done():
			return msg.Context().Err()
		}
	}
}

// seenKeys is a repository for Deduplicator. The stock one has a goroutine that never ends.
type seenKeys struct{ sync.Map }

func (s *seenKeys) IsDuplicate(_ context.Context, key string) (bool, error) {
	_, seen := s.LoadOrStore(key, true)
	return seen, nil
}

// In each scenario, one message with the correlation ID "c" is published to "in".
var scenarios = []struct {
	name, want string
	setUp      func(a *app)
}{
	{"Nack", "call,call,call,out", func(a *app) { a.handle(fails(2)) }},
	{"65 s handler", "call,out", func(a *app) { a.handle(sleeps(65 * time.Second)) }},
	{"long handler that heeds its context", "call,out", func(a *app) { a.handle(waits(3 * time.Minute)) }},
	{"no deadline", "call,deadline false,out", func(a *app) {
		a.handle(func(msg *message.Message, _ int) error {
			_, ok := msg.Context().Deadline()
			a.record(fmt.Sprint("deadline ", ok))
			return nil
		})
	}},
	{"Timeout", "call,out", func(a *app) { a.handle(fails(0), middleware.Timeout(time.Minute)) }},
	{"Timeout that is ignored", "call,out", func(a *app) {
		a.handle(sleeps(time.Minute), middleware.Timeout(time.Second))
	}},
	{"PoisonQueue, Timeout", "call,poison c", func(a *app) {
		a.handle(fails(1), a.poison(), middleware.Timeout(time.Minute))
	}},
	{"PoisonQueue, Timeout that passes", "call,poison c", func(a *app) {
		a.handle(waits(time.Minute), a.poison(), middleware.Timeout(time.Second))
	}},
	{"Timeout that passes, PoisonQueue", "call,poison c", func(a *app) {
		a.handle(waits(time.Minute), middleware.Timeout(time.Second), a.poison())
	}},
	{"PoisonQueue with a long error", "call,poison c", func(a *app) {
		a.handle(func(*message.Message, int) error { return errors.New(strings.Repeat("é", 50_000)) }, a.poison())
	}},
	{"PoisonQueue, Recoverer", "call,poison c", func(a *app) {
		a.handle(func(*message.Message, int) error { panic("bad") }, a.poison(), middleware.Recoverer)
	}},
	{"PoisonQueue, Retry for minutes", "call,call,call,poison c", func(a *app) {
		retry := middleware.Retry{MaxRetries: 2, InitialInterval: time.Minute, MaxInterval: time.Minute, Multiplier: 1}
		a.handle(fails(9), a.poison(), retry.Middleware)
	}},
	{"Retry, Timeout", "call,call,out", func(a *app) {
		retry := middleware.Retry{MaxRetries: 2, ResetContextOnRetry: true}
		a.handle(fails(1), retry.Middleware, middleware.Timeout(time.Second))
	}},
	{"InstantAck", "call,out", func(a *app) { a.handle(sleeps(time.Second), middleware.InstantAck) }},
	{"InstantAck, PoisonQueue", "call,poison c", func(a *app) {
		a.handle(waits(time.Minute), middleware.InstantAck, a.poison())
	}},
	{"CorrelationID", "call,out c", func(a *app) { a.handle(fails(0), middleware.CorrelationID) }},
	{"Duplicator", "call,call,out,out", func(a *app) { a.handle(fails(0), middleware.Duplicator) }},
	{"Duplicator, Deduplicator", "call,out", func(a *app) {
		deduplicator := &middleware.Deduplicator{Repository: new(seenKeys)}
		a.handle(fails(0), middleware.Duplicator, deduplicator.Middleware)
	}},
	{"IgnoreErrors", "call", func(a *app) {
		a.handle(fails(1), middleware.NewIgnoreErrors([]error{errBad}).Middleware)
	}},
	{"Throttle", "call,out", func(a *app) { a.handle(fails(0), middleware.NewThrottle(1, 2*time.Minute).Middleware) }},
	{"CircuitBreaker", "call,call,out", func(a *app) {
		a.handle(fails(1), middleware.NewCircuitBreaker(gobreaker.Settings{}).Middleware)
	}},
	{"PoisonQueue, RandomFail", "poison c", func(a *app) { a.handle(fails(0), a.poison(), middleware.RandomFail(1)) }},
	{"PoisonQueue, Recoverer, RandomPanic", "poison c", func(a *app) {
		a.handle(fails(0), a.poison(), middleware.Recoverer, middleware.RandomPanic(1))
	}},
	{"requeuer, DelayOnError", "call,call,call,out", func(a *app) {
		later := &middleware.DelayOnError{InitialInterval: 10 * time.Second, MaxInterval: time.Minute, Multiplier: 2}
		a.handle(fails(2), a.poison(), later.Middleware, middleware.Timeout(time.Second))
		a.requeue()
	}},
	{"forwarder", "call,out", func(a *app) {
		a.handle(fails(0))
		config := forwarder.Config{Router: a.router}
		_, err := forwarder.NewForwarder(a.sub, a.pub, base.NopLogger{}, config)
		require.NoError(a, err)
		a.pub = forwarder.NewPublisher(a.pub, forwarder.PublisherConfig{})
	}},
	{"delaying publisher", "call,out", func(a *app) {
		var err error
		a.pub, err = delay.NewPublisher(a.pub, delay.PublisherConfig{
			DefaultDelayGenerator: func(delay.DefaultDelayGeneratorParams) (delay.Delay, error) {
				return delay.For(time.Minute), nil
			},
		})
		require.NoError(a, err)
		a.handle(fails(0))
	}},
}

func TestARouterBehavesAsOnGoChannel(t *testing.T) {
	for _, s := range scenarios {
		play := func(a *app) {
			s.setUp(a)
			a.watch("out")
			if _, requeues := a.router.Handlers()["requeuer"]; !requeues {
				a.watch("poison")
			}
			defer a.start()()
			require.NoError(a, a.pub.Publish("in", with("m", middleware.CorrelationIDMetadataKey, "c")))
			time.Sleep(4 * time.Minute)
			require.Equal(a, s.want, strings.Join(a.recorded(), ","))
		}
		t.Run(s.name+"/GoChannel", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				channel := gochannel.NewGoChannel(gochannel.Config{}, nil)
				play(newApp(t, channel, channel))
			})
		})
		t.Run(s.name+"/streams", func(t *testing.T) {
			run(t, func(f *fixture) { play(f.app(stream.WorkOptions{})) })
		})
	}
}

func (f *fixture) app(opts stream.WorkOptions) *app {
	opts.Logger = quiet
	sub := watermill.NewSubscriber(f.db, "g", opts)
	f.Cleanup(func() { require.NoError(f, sub.Close()) })
	return newApp(f.T, watermill.NewPublisher(f.db), sub)
}

// GoChannel has no counterpart, since it keeps nothing for the next router.
func TestClosingARouterRepeatsOnlyUnfinishedHandlers(t *testing.T) {
	for _, c := range []struct {
		name     string
		work     step
		poisons  bool
		wantNext string
	}{
		{"5 s handler", sleeps(5 * time.Second), true, "out"},
		{"20 s handler", sleeps(20 * time.Second), true, "out"},
		{"canceled handler", waits(time.Minute), false, "call,out"},
		{"canceled handler, PoisonQueue", waits(time.Minute), true, "call,out"},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				opts := stream.WorkOptions{MaxAttempts: 1} // A counted attempt would make a dead letter.
				old := f.app(opts)
				if c.poisons {
					old.router.AddMiddleware(old.poison())
				}
				old.handle(c.work)
				stop := old.start()
				require.NoError(f, old.pub.Publish("in", plain("m")))
				time.Sleep(time.Second)
				require.NoError(f, old.router.Close())
				stop()
				require.Equal(f, []string{"call"}, old.recorded())

				next := f.app(opts)
				next.handle(fails(0))
				next.watch("out", "poison")
				defer next.start()()
				time.Sleep(time.Minute)
				require.Equal(f, c.wantNext, strings.Join(next.recorded(), ","))
			})
		})
	}
}
