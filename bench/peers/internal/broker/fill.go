package broker

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// addTimers sends n messages that are due in a day.
func (c *cluster) addTimers(ctx context.Context, n int) error {
	properties := message.Properties("").With("TIMER_DELAY_SEC", "86400")
	body := make([]byte, 1024)
	return c.each(ctx, n, func(i int) *remoting.Command { return sending(topic, i%queues, properties, body) })
}

// addTopics creates n topics with a message in each, and returns their names.
func (c *cluster) addTopics(ctx context.Context, n int) ([]string, error) {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%d", topic, i)
	}
	if err := c.each(ctx, n, func(i int) *remoting.Command { return creation(names[i], queues) }); err != nil {
		return nil, err
	}
	return names, c.each(ctx, n, func(i int) *remoting.Command { return sending(names[i], 0, "", []byte(topic)) })
}

// each makes n requests, many at a time.
func (c *cluster) each(ctx context.Context, n int, request func(i int) *remoting.Command) error {
	const callers = 256
	var all sync.WaitGroup
	errs := make([]error, callers)
	for caller := range callers {
		all.Go(func() {
			for i := caller; i < n && errs[caller] == nil; i += callers {
				_, errs[caller] = c.producers[caller%len(c.producers)].call(ctx, request(i))
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}
