package caller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// commitAndWait is the flag of a pull that stores its offset and waits for a message.
const commitAndWait = 3

// pullHold is how long a broker holds a pull while there is no message.
const pullHold = time.Second

// Consume passes a group's messages of a topic to take, each queue in order, until ctx is done. It
// starts with the messages that the group has not consumed yet. take is called by several
// goroutines. Consume returns an error if a broker refuses the consumer permanently.
func (c *Client) Consume(ctx context.Context, group, topic string, take func(message.Message)) error {
	route, err := c.Route(ctx, topic)
	var refused *RefusedError
	for errors.As(err, &refused) && refused.Code == remoting.TopicNotExist { // its first message creates it
		sleep.For(ctx, 50*time.Millisecond)
		route, err = c.Route(ctx, topic)
	}
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var queues sync.WaitGroup
	for _, q := range route.Queues {
		for id := range q.Read {
			queues.Go(func() { fail(c.consumeQueue(ctx, group, topic, q.Broker, id, take)) })
		}
	}
	queues.Wait()
	if err := context.Cause(ctx); IsFinal(err) {
		return err
	}
	return nil
}

func (c *Client) consumeQueue(
	ctx context.Context, group, topic, broker string, queue int, take func(message.Message),
) error {
	offset := int64(-1) // not known yet
	for ctx.Err() == nil {
		next, err := c.consumeOnce(ctx, group, topic, broker, queue, offset, take)
		offset = next
		var refused *RefusedError
		// With a valid group, Illegal is not final here: a slave may not know of a new queue yet.
		if IsFinal(err) &&
			!(errors.As(err, &refused) && refused.Code == remoting.Illegal && names.Group(group) == nil) {
			return err
		}
		if err != nil {
			sleep.For(ctx, 50*time.Millisecond)
		}
	}
	return nil
}

// addressOf returns the address from which to pull a broker group's messages of a topic.
func (c *Client) addressOf(ctx context.Context, topic, broker string) (string, error) {
	route, err := c.Route(ctx, topic)
	if err != nil {
		return "", err
	}
	for _, b := range route.Brokers {
		if b.Name == broker && len(b.Addresses) > 0 {
			// The master, whose id is 0, or else a slave.
			return b.Addresses[slices.Min(slices.Collect(maps.Keys(b.Addresses)))], nil
		}
	}
	return "", fmt.Errorf("there is no broker %s", broker)
}

// awaitMove blocks until the route no longer leads to an address, or ctx is done.
func (c *Client) awaitMove(ctx context.Context, topic, broker, address string) {
	for ; ctx.Err() == nil; sleep.For(ctx, pullHold) {
		if now, err := c.addressOf(ctx, topic, broker); err == nil && now != address {
			return
		}
	}
}

// consumeOnce pulls once and returns the offset at which to continue.
func (c *Client) consumeOnce(
	ctx context.Context, group, topic, broker string, queue int, offset int64, take func(message.Message),
) (int64, error) {
	address, err := c.addressOf(ctx, topic, broker)
	if err != nil {
		return offset, err
	}
	// A paused broker keeps its connections. A timeout would also end a slow pull that makes progress.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(pullHold*3/2, func() {
		c.awaitMove(ctx, topic, broker, address)
		cancel()
	}).Stop()
	about := func(code remoting.Code) *remoting.Command {
		return (&remoting.Command{Code: code}).Set("consumerGroup", group).Set("topic", topic).Set("queueId", queue)
	}
	if offset < 0 {
		answer, err := c.Ask(ctx, address, about(remoting.QueryConsumerOffset))
		var refused *RefusedError
		if errors.As(err, &refused) && refused.Code == remoting.QueryNotFound {
			answer, err = c.Ask(ctx, address, about(remoting.GetMinOffset))
		}
		if err != nil {
			return offset, err
		}
		offset = answer.Int("offset")
	}
	request := about(remoting.PullMessage).Set("queueOffset", offset).Set("commitOffset", offset).Set("maxMsgNums", 32).
		Set("sysFlag", commitAndWait).Set("suspendTimeoutMillis", pullHold.Milliseconds())
	answer, err := c.Ask(ctx, address, request)
	var refused *RefusedError
	if errors.As(err, &refused) && answer.Get("nextBeginOffset") != "" {
		return answer.Int("nextBeginOffset"), nil // nothing new, or the queue begins later
	}
	if err != nil {
		return offset, err
	}
	for records := answer.Body; len(records) > 0; {
		m, size, err := message.Decode(records)
		if err != nil {
			return offset, err
		}
		take(m)
		records = records[size:]
	}
	return answer.Int("nextBeginOffset"), nil
}
