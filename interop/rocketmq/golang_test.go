package clients

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/interop/rocketmq/internal/wire"
)

func init() { rlog.SetLogLevel("error") }

// waitTime bounds each wait. Clients refresh their routes only every 30 s.
const waitTime = 2 * time.Minute

func (c *cluster) resolver() primitive.NsResolver {
	return primitive.NewPassthroughResolver([]string{c.names})
}

func (c *cluster) producer(t *testing.T, options ...producer.Option) rocketmq.Producer {
	t.Helper()
	p, err := rocketmq.NewProducer(append([]producer.Option{
		producer.WithNsResolver(c.resolver()), producer.WithInstanceName(t.Name()), producer.WithRetry(5),
	}, options...)...)
	require.NoError(t, err)
	require.NoError(t, p.Start())
	t.Cleanup(func() { _ = p.Shutdown() })
	return p
}

// received is what a consumer got, in order.
type received struct {
	mu     sync.Mutex
	bodies []string
	times  []time.Time
	counts map[string]int
}

func (r *received) take(messages ...*primitive.MessageExt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if r.counts == nil {
			r.counts = map[string]int{}
		}
		r.counts[string(m.Body)]++
		r.bodies, r.times = append(r.bodies, string(m.Body)), append(r.times, time.Now())
	}
}

// different is how many different messages came.
func (r *received) different() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.counts)
}

func (r *received) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.bodies)
}

// firstArrival returns when a message, which must have come, was first received.
func (r *received) firstArrival(body string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.times[slices.Index(r.bodies, body)]
}

// await blocks until n different messages came.
func (r *received) await(t *testing.T, n int) {
	t.Helper()
	require.Eventually(t, func() bool { return r.different() >= n }, waitTime, 10*time.Millisecond)
	require.Equal(t, n, r.different())
}

// awaitRoute waits until the name server knows a topic. A broker registers a new topic in the background,
// and the Go client refuses to start a consumer before that.
func (c *cluster) awaitRoute(t *testing.T, topic string) {
	t.Helper()
	conn, err := wire.Dial(c.names)
	require.NoError(t, err)
	defer conn.Close()
	require.Eventually(t, func() bool {
		response, err := conn.Call(routeRequest(topic), waitTime)
		return err == nil && response.Code == 0
	}, waitTime, 10*time.Millisecond, "no route for %s", topic)
}

// consume starts a push consumer of a topic. Messages that were there before come, too.
func (c *cluster) consume(
	t *testing.T, group, topic string, take func(context.Context, ...*primitive.MessageExt) consumer.ConsumeResult,
	options ...consumer.Option,
) rocketmq.PushConsumer {
	t.Helper()
	push, err := rocketmq.NewPushConsumer(append([]consumer.Option{
		consumer.WithGroupName(group), consumer.WithNsResolver(c.resolver()),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithInstance(t.Name() + group)}, options...)...)
	require.NoError(t, err)
	require.NoError(t, push.Subscribe(topic, consumer.MessageSelector{},
		func(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			return take(ctx, messages...), nil
		}))
	c.awaitRoute(t, topic)
	require.NoError(t, push.Start())
	t.Cleanup(func() { _ = push.Shutdown() })
	return push
}

// succeed takes messages and is done with them.
func (r *received) succeed(_ context.Context, messages ...*primitive.MessageExt) consumer.ConsumeResult {
	r.take(messages...)
	return consumer.ConsumeSuccess
}

// TestGo is what the official Go client can do, with three brokers.
func TestGo(t *testing.T) {
	c := startCluster(t, "n0.conf", "n1.conf", "n2.conf")
	ctx := context.Background()
	p := c.producer(t)
	send := func(t *testing.T, topic string, bodies ...string) {
		t.Helper()
		for _, b := range bodies {
			_, err := p.SendSync(ctx, primitive.NewMessage(topic, []byte(b)))
			require.NoError(t, err)
		}
	}

	t.Run("sends in every way", func(t *testing.T) {
		send(t, "sends", "sync")
		answered := make(chan error, 1)
		require.NoError(t, p.SendAsync(ctx, func(_ context.Context, _ *primitive.SendResult, err error) { answered <- err },
			primitive.NewMessage("sends", []byte("async"))))
		require.NoError(t, <-answered)
		require.NoError(t, p.SendOneWay(ctx, primitive.NewMessage("sends", []byte("one-way"))))
		var batch []*primitive.Message
		for i := range 10 {
			batch = append(batch, primitive.NewMessage("sends", fmt.Append(nil, "batch ", i)))
		}
		result, err := p.SendSync(ctx, batch...)
		require.NoError(t, err)
		require.Equal(t, primitive.SendOK, result.Status)
		var r received
		c.consume(t, "sends", "sends", r.succeed)
		r.await(t, 13)
	})

	t.Run("repeats what a consumer gives back", func(t *testing.T) {
		send(t, "retries", "bad", "good")
		var r, dead received
		c.consume(t, "retries", "retries", func(ctx context.Context, messages ...*primitive.MessageExt) consumer.ConsumeResult {
			r.take(messages...)
			if string(messages[0].Body) == "good" {
				return consumer.ConsumeSuccess
			}
			how, _ := primitive.GetConcurrentlyCtx(ctx)
			how.DelayLevelWhenNextConsume = 1
			return consumer.ConsumeRetryLater
		}, consumer.WithMaxReconsumeTimes(2), consumer.WithConsumeMessageBatchMaxSize(1))
		c.consume(t, "funeral", "%DLQ%retries", dead.succeed)
		dead.await(t, 1)
		require.Equal(t, []string{"bad"}, dead.all())
		require.Equal(t, map[string]int{"good": 1, "bad": 3}, r.counts, "the first time, and two repetitions")
	})

	t.Run("delays", func(t *testing.T) {
		var r received
		send(t, "delays", "now")
		c.consume(t, "delays", "delays", r.succeed)
		r.await(t, 1)
		// The upper bound of a delay is a message of the next level that was sent before it.
		_, err := p.SendSync(ctx, primitive.NewMessage("delays", []byte("10 s")).WithDelayTimeLevel(3))
		require.NoError(t, err)
		begin := time.Now()
		_, err = p.SendSync(ctx, primitive.NewMessage("delays", []byte("5 s")).WithDelayTimeLevel(2))
		require.NoError(t, err)
		r.await(t, 3)
		require.Greater(t, r.firstArrival("5 s").Sub(begin), 4900*time.Millisecond)
		require.Greater(t, r.firstArrival("10 s").Sub(r.firstArrival("5 s")), time.Duration(0))
	})

	t.Run("consumes in order", func(t *testing.T) {
		var r received
		want := []string{"0"}
		send(t, "order", "0")
		c.consume(t, "order", "order", r.succeed, consumer.WithConsumerOrder(true))
		r.await(t, 1) // the others are in one queue, and in order there
		one := c.producer(t, producer.WithQueueSelector(producer.NewManualQueueSelector()))
		for i := 1; i < 100; i++ {
			m := primitive.NewMessage("order", fmt.Append(nil, i))
			m.Queue = &primitive.MessageQueue{Topic: "order", BrokerName: "RaftNode00", QueueId: 2}
			_, err := one.SendSync(ctx, m)
			require.NoError(t, err)
			want = append(want, string(m.Body))
		}
		r.await(t, 100)
		require.Equal(t, want, r.all())
	})

	t.Run("broadcasts", func(t *testing.T) {
		group := fmt.Sprint("broadcast-", time.Now().UnixNano()) // clients keep the offsets of these groups in a file
		send(t, "broadcast", "a", "b", "c")
		var r1, r2 received
		c.consume(t, group, "broadcast", r1.succeed, consumer.WithConsumerModel(consumer.BroadCasting), consumer.WithInstance("one"))
		c.consume(t, group, "broadcast", r2.succeed, consumer.WithConsumerModel(consumer.BroadCasting), consumer.WithInstance("two"))
		r1.await(t, 3)
		r2.await(t, 3)
	})

	t.Run("shares queues", func(t *testing.T) {
		send(t, "shared", "first")
		var r1, r2 received
		c.consume(t, "shared", "shared", r1.succeed, consumer.WithInstance("one"))
		c.consume(t, "shared", "shared", r2.succeed, consumer.WithInstance("two"))
		for i := 0; r1.different() < 5 || r2.different() < 5; i++ {
			send(t, "shared", fmt.Sprint(i))
			require.Less(t, i, 5000)
		}
	})

	t.Run("polls", func(t *testing.T) {
		send(t, "polls", "a", "b", "c")
		pull, err := rocketmq.NewPullConsumer(consumer.WithGroupName("polls"), consumer.WithNsResolver(c.resolver()),
			consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithInstance("polls"))
		require.NoError(t, err)
		require.NoError(t, pull.Subscribe("polls", consumer.MessageSelector{}))
		c.awaitRoute(t, "polls")
		require.NoError(t, pull.Start())
		defer func() { _ = pull.Shutdown() }()
		var r received
		for end := time.Now().Add(waitTime); r.different() < 3 && time.Now().Before(end); {
			got, err := pull.Poll(ctx, time.Second)
			if err == nil {
				r.take(got.GetMsgList()...)
				pull.ACK(ctx, got, consumer.ConsumeSuccess)
			}
		}
		require.Equal(t, 3, r.different())
	})

	t.Run("selects by tag, with default settings", func(t *testing.T) {
		batch := []*primitive.Message{
			primitive.NewMessage("tags", []byte("a")).WithTag("open"),
			primitive.NewMessage("tags", []byte("b")).WithTag("paid"),
		}
		_, err := p.SendSync(ctx, batch...)
		require.NoError(t, err)
		push, err := rocketmq.NewPushConsumer(consumer.WithGroupName("tags"), consumer.WithNsResolver(c.resolver()),
			consumer.WithInstance("tags"))
		require.NoError(t, err)
		var r received
		require.NoError(t, push.Subscribe("tags", consumer.MessageSelector{Type: consumer.TAG, Expression: "paid"},
			func(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				return r.succeed(ctx, messages...), nil
			}))
		c.awaitRoute(t, "tags")
		require.NoError(t, push.Start())
		defer func() { _ = push.Shutdown() }()
		r.await(t, 1)
		require.Equal(t, []string{"b"}, r.all())
	})
}

// TestGoMasterAndSlave: when the master is gone consumers go on with its slave, and producers are
// told.
func TestGoMasterAndSlave(t *testing.T) {
	c := startCluster(t, "broker-a.conf", "broker-a-s.conf")
	require.Eventually(t, func() bool { return strings.Contains(c.brokers[0].said(t), "a slave copies this master") },
		waitTime, 20*time.Millisecond)
	p := c.producer(t)
	const number = 800
	for i := range number {
		_, err := p.SendSync(t.Context(), primitive.NewMessage("orders", fmt.Append(nil, i)))
		require.NoError(t, err)
	}
	var r received
	var begun atomic.Int32 // a bit for each queue
	gone := make(chan struct{})
	c.consume(t, "billing", "orders", func(ctx context.Context, messages ...*primitive.MessageExt) consumer.ConsumeResult {
		begun.Or(1 << messages[0].Queue.QueueId)
		<-gone // so most messages are not fetched before
		return r.succeed(ctx, messages...)
	}, consumer.WithPullThresholdForQueue(10), consumer.WithConsumeGoroutineNums(number))
	// The client asks only a master where to begin in a queue.
	require.Eventually(t, func() bool { return begun.Load() == 0b1111 }, waitTime, 10*time.Millisecond)
	c.brokers[0].stop(syscall.SIGKILL)
	close(gone)
	require.Eventually(t, func() bool { return r.different() == number }, waitTime, 10*time.Millisecond,
		"the client asks for routes each 30 s")
	_, err := p.SendSync(t.Context(), primitive.NewMessage("orders", []byte("x")))
	require.Error(t, err)
	t.Log("producers are told:", err)
}
