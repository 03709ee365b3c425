package broker

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

const (
	topic  = "bench"
	queues = 4
	// maxLag is how many messages may be sent and not yet consumed. So the rate of appends is one
	// with which the consumer keeps up.
	maxLag = 4096
	// pullMessages is how many messages a pull asks for.
	pullMessages = 1024
	// subscribed is the flag of a pull that names its subscription. With commitAndWait, it also stores
	// its offset and waits for a message.
	subscribed    = 4
	commitAndWait = 3
)

// cluster is three brokers, the producers' connections, and a consumer.
type cluster struct {
	processes []*exec.Cmd
	producers []*connection
	consumer  *connection
	sent      atomic.Uint64
	// spread are topics without a consumer. If there are any, sends go to each in turn.
	spread []string
	// lag has an element for each message that is not consumed yet.
	lag chan struct{}

	stop      context.CancelFunc
	consuming sync.WaitGroup
}

func newCluster() *cluster { return &cluster{lag: make(chan struct{}, maxLag), stop: func() {}} }

// connect points the consumer and the producers' connections at the master.
func (c *cluster) connect(master string, connections int) {
	c.consumer = &connection{address: master}
	for range connections {
		c.producers = append(c.producers, &connection{address: master})
	}
}

// begin waits for a master, creates the topic, and starts the consumer at the ends of its queues.
func (c *cluster) begin(ctx context.Context) error {
	if _, err := c.consumer.retry(ctx, creation(topic, queues)); err != nil {
		return err
	}
	running, stop := context.WithCancel(context.Background())
	c.stop = stop
	for queue := range queues {
		end, err := c.consumer.retry(ctx, about(remoting.GetMaxOffset, queue))
		if err != nil {
			return err
		}
		c.consuming.Go(func() { c.consume(running, queue, end.Int("offset")) })
	}
	return nil
}

// about returns a request that refers to a queue.
func about(code remoting.Code, queue int) *remoting.Command {
	return (&remoting.Command{Code: code}).Set("consumerGroup", "bench").Set("topic", topic).Set("queueId", queue)
}

// creation returns the request that creates a topic.
func creation(name string, queues int) *remoting.Command {
	const readWrite = 6
	return (&remoting.Command{Code: remoting.CreateTopic}).Set("topic", name).Set("defaultTopic", "TBW102").
		Set("readQueueNums", queues).Set("writeQueueNums", queues).Set("perm", readWrite).
		Set("topicFilterType", "SINGLE_TAG").Set("order", "false")
}

// pulling returns a pull of up to n messages.
func pulling(queue int, offset int64, n, flags int) *remoting.Command {
	return about(remoting.PullMessage, queue).Set("queueOffset", offset).Set("commitOffset", offset).
		Set("maxMsgNums", n).Set("sysFlag", flags|subscribed).Set("suspendTimeoutMillis", 15_000).
		Set("subscription", "*").Set("subVersion", 0)
}

// sending returns a send with the fields of the Java client.
func sending(name string, queue int, properties message.Properties, body []byte) *remoting.Command {
	return (&remoting.Command{Code: remoting.SendMessageV2, Body: body}).Set("a", "bench").Set("b", name).
		Set("c", "TBW102").Set("d", queues).Set("e", queue).Set("f", 0).Set("g", time.Now().UnixMilli()).
		Set("h", 0).Set("i", string(properties)).Set("j", 0).Set("k", "false")
}

// consume pulls a queue's messages until ctx is done.
func (c *cluster) consume(ctx context.Context, queue int, offset int64) {
	for {
		answer, err := c.consumer.retry(ctx, pulling(queue, offset, pullMessages, commitAndWait))
		if err != nil {
			return
		}
		for next := answer.Int("nextBeginOffset"); offset < next; offset++ {
			c.lowerLag()
		}
	}
}

func (c *cluster) lowerLag() {
	select {
	case <-c.lag:
	default: // a send has failed, but its message arrived anyway
	}
}

// Do sends a message, or reads one.
func (c *cluster) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	conn := c.producers[op.Worker%len(c.producers)]
	switch op.Kind {
	case load.Append:
		return load.Done{Items: 1, Bytes: len(op.Value)}, c.send(ctx, conn, op.Value)
	case load.LogGet:
		answer, err := conn.call(ctx, pulling(int(op.Index%queues), int64(op.Index/queues), 1, 0))
		if err != nil {
			return load.Done{}, err
		}
		m, _, err := message.Look(answer.Body)
		return load.Done{Items: 1, Bytes: len(m.Body)}, err
	}
	return load.Done{}, load.ErrUnsupported
}

// send sends to one queue after the other, with a unique key like the Java client's.
func (c *cluster) send(ctx context.Context, conn *connection, body []byte) error {
	number := int(c.sent.Add(1) - 1)
	key := message.Properties(fmt.Sprintf(message.UniqueKey+message.NameEnd+"%032X"+message.ValueEnd, number))
	if n := len(c.spread); n > 0 {
		_, err := conn.call(ctx, sending(c.spread[number%n], number/n%queues, key, body))
		return err
	}
	select {
	case c.lag <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("broker: waiting for the consumer: %w", ctx.Err())
	}
	_, err := conn.call(ctx, sending(topic, number%queues, key, body))
	if err != nil {
		c.lowerLag()
	}
	return err
}

// PIDs returns the brokers' process IDs.
func (c *cluster) PIDs() []int {
	var pids []int
	for _, p := range c.processes {
		pids = append(pids, p.Process.Pid)
	}
	return pids
}

// Close kills the brokers, which closes the connections. What they have acknowledged is on disk.
func (c *cluster) Close() error {
	c.stop()
	c.consuming.Wait()
	var errs []error
	for _, p := range c.processes {
		errs = append(errs, p.Process.Kill())
		_ = p.Wait() // it reports that the process was killed
	}
	c.processes = nil
	return errors.Join(errs...)
}
