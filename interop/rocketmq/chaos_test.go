//go:build unix

package clients

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/stretchr/testify/require"
)

var (
	chaosFor  = flag.Duration("chaos", 10*time.Second, "for how long brokers are killed and paused")
	chaosSeed = flag.Uint64("seed", rand.Uint64(), "decides what happens to which broker")
)

const (
	chaosQueues = 4
	// chaosPause is how long a producer waits between two messages, so that a long run fits the
	// memory.
	chaosPause = 4 * time.Millisecond
)

// delivery is what a consumer group got, by queue and offset.
type delivery struct {
	mu sync.Mutex
	// numbers are those of the messages, plus one; 0: nothing came yet. Each queue has one producer.
	numbers [chaosQueues][]int
	// again counts the messages that came twice, and broken says what must not be.
	again  int
	broken error
	last   time.Time
	gap    time.Duration
}

func (d *delivery) take(_ context.Context, messages ...*primitive.MessageExt) consumer.ConsumeResult {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if !d.last.IsZero() {
		d.gap = max(d.gap, now.Sub(d.last))
	}
	d.last = now
	for _, m := range messages {
		var queue, number int
		if _, err := fmt.Sscanf(string(m.Body), "%d/%d", &queue, &number); err != nil || queue != m.Queue.QueueId {
			d.broken = fmt.Errorf("queue %d has %q", m.Queue.QueueId, m.Body)
			continue
		}
		all, at := d.numbers[queue], int(m.QueueOffset)
		for len(all) <= at {
			all = append(all, 0)
		}
		switch all[at] {
		case 0:
			all[at] = number + 1
		case number + 1:
			d.again++
		default:
			d.broken = fmt.Errorf("queue %d had message %d at offset %d, and has %d there now", queue, all[at]-1, at, number)
		}
		d.numbers[queue] = all
	}
	return consumer.ConsumeSuccess
}

// complete says whether everything up to the last acknowledged offset of each queue has come, but
// for offsets that no message has.
func (d *delivery) complete(acked [chaosQueues][]int64, unused func(queue, offset int) bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for queue, offsets := range acked {
		if last := int(offsets[len(offsets)-1]); len(d.numbers[queue]) <= last || d.numbers[queue][last] == 0 {
			return false
		}
		for offset, number := range d.numbers[queue] {
			if number == 0 && !unused(queue, offset) {
				return false
			}
		}
	}
	return true
}

// check compares what came with what producers were told.
func (d *delivery) check(t *testing.T, acked [chaosQueues][]int64, unused func(queue, offset int) bool) (twice, gaps int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	require.NoError(t, d.broken)
	for queue, offsets := range acked {
		for number, offset := range offsets {
			require.Less(t, int(offset), len(d.numbers[queue]), "queue %d lacks message %d, which was acknowledged at offset %d", queue, number, offset)
			if found := d.numbers[queue][offset] - 1; found != number {
				require.Equal(t, number, found, "queue %d, offset %d", queue, offset)
			}
		}
		next := 0
		for offset, number := range d.numbers[queue] {
			switch {
			case number == 0:
				require.True(t, unused(queue, offset), "a message was skipped: queue %d, offset %d of %d", queue, offset, len(d.numbers[queue]))
				gaps++
			case number-1 == next:
				next++
			case number-1 < next:
				twice++ // its producer has repeated it
			default:
				require.Fail(t, "messages are out of order", "queue %d, offset %d: expected message %d, found %d", queue, offset, next, number-1)
			}
		}
	}
	return twice, gaps
}

// lookups gives a function that asks the broker whether no message has an offset: one that was
// refused after it had got its number leaves a gap.
func (c *cluster) lookups(t *testing.T, topic string) (unused func(queue, offset int) bool) {
	pull, err := rocketmq.NewPullConsumer(consumer.WithGroupName("lookups"), consumer.WithNsResolver(c.resolver()), consumer.WithInstance(t.Name()+"lookups"))
	require.NoError(t, err)
	require.NoError(t, pull.Subscribe(topic, consumer.MessageSelector{}))
	require.NoError(t, pull.Start())
	t.Cleanup(func() { _ = pull.Shutdown() })
	next := func(queue, offset int) int64 { // the first offset from this one on that has a message, -1 if that can't be told
		found, err := pull.PullFrom(context.Background(), &primitive.MessageQueue{Topic: topic, BrokerName: "RaftNode00", QueueId: queue}, int64(offset), 1)
		if err != nil || len(found.GetMessageExts()) == 0 {
			return -1
		}
		return found.GetMessageExts()[0].QueueOffset
	}
	require.Eventually(t, func() bool { return next(0, 0) == 0 }, time.Minute, 100*time.Millisecond)
	known := map[[2]int]bool{}
	return func(queue, offset int) bool {
		at := [2]int{queue, offset}
		known[at] = known[at] || next(queue, offset) > int64(offset)
		return known[at]
	}
}

// TestGoChaos: producers and consumers go on while brokers, masters above all, are killed, paused
// and stopped. No acknowledged message is lost, a consumer group skips none, and queues keep their
// order.
func TestGoChaos(t *testing.T) {
	t.Logf("-seed %d", *chaosSeed)
	random := rand.New(rand.NewPCG(*chaosSeed, 0))
	c := startCluster(t, "n0.conf", "n1.conf", "n2.conf")

	var d delivery
	var acked [chaosQueues][]int64
	var longest, repeated atomic.Int64
	var producers, begun sync.WaitGroup
	ended := make(chan struct{})
	for queue := range chaosQueues {
		p := c.producer(t, producer.WithInstanceName(fmt.Sprint("chaos-", queue)), producer.WithQueueSelector(producer.NewManualQueueSelector()))
		begun.Add(1)
		producers.Go(func() {
			pace := time.NewTicker(chaosPause)
			defer pace.Stop()
			for number := 0; ; number++ {
				begin := time.Now()
				for {
					m := primitive.NewMessage("chaos", fmt.Appendf(nil, "%d/%d", queue, number))
					m.Queue = &primitive.MessageQueue{Topic: "chaos", BrokerName: "RaftNode00", QueueId: queue}
					at, err := p.SendSync(context.Background(), m)
					if err == nil {
						acked[queue] = append(acked[queue], at.QueueOffset)
						break
					}
					repeated.Add(1)
					<-pace.C
				}
				if number == 0 {
					begun.Done()
				}
				if took := int64(time.Since(begin)); took > longest.Load() {
					longest.Store(took)
				}
				select {
				case <-pace.C:
				case <-ended:
					return
				}
			}
		})
	}
	begun.Wait() // the topic is there
	for _, name := range []string{"one", "two"} {
		c.consume(t, "chaos", "chaos", d.take, consumer.WithInstance(name))
	}

	counts := map[string]int{}
	for end := time.Now().Add(*chaosFor); time.Now().Before(end); {
		time.Sleep(time.Second + time.Duration(random.Int64N(int64(3*time.Second))))
		victim := c.master()
		if random.IntN(4) == 0 {
			victim = c.brokers[random.IntN(len(c.brokers))]
		}
		away := 100*time.Millisecond + time.Duration(random.Int64N(int64(4*time.Second)))
		switch random.IntN(5) {
		case 0, 1:
			counts["killed"]++
			victim.stop(syscall.SIGKILL)
			time.Sleep(away)
			victim.start(t)
		case 2, 3:
			counts["paused"]++
			victim.signal(syscall.SIGSTOP)
			time.Sleep(away)
			victim.signal(syscall.SIGCONT)
		default:
			counts["stopped"]++
			victim.stop(syscall.SIGTERM)
			victim.start(t)
		}
	}
	close(ended)
	producers.Wait()
	unused := c.lookups(t, "chaos")
	for deadline := time.Now().Add(3 * time.Minute); !d.complete(acked, unused) && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond)
	}
	twice, gaps := d.check(t, acked, unused)
	sent := 0
	for _, offsets := range acked {
		sent += len(offsets)
	}
	t.Logf("brokers were %v", counts)
	t.Logf("%d messages acknowledged, none lost or skipped, all in order; %d stored twice, %d delivered twice, %d offsets without a message; %d sends failed and were repeated; the longest wait for a send %s, for a message %s",
		sent, twice, d.again, gaps, repeated.Load(), time.Duration(longest.Load()).Round(time.Millisecond), d.gap.Round(time.Millisecond))
}
