package server

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

func TestAFloodingConnectionWaitsAndKeepsItsOrder(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	m := o.broker.master.Load()
	o.must(remoting.CreateTopic, "", "topic", "flood")
	o.must(remoting.CreateTopic, "", "topic", "orders")
	flooder, err := remoting.Dial(t.Context(), o.broker.address, nil)
	require.NoError(t, err)
	defer flooder.Close()
	var clients sync.WaitGroup
	defer clients.Wait()

	// The writer stalls in this callback, as it would on a slow disk.
	stalled, resumed := make(chan struct{}), make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	m.appendAsync(nil, m.ack, []*message.Message{{Topic: "other"}}, func(error) { close(stalled); <-resumed })
	receive(t, stalled)
	awaitQueued := func(want int) {
		require.Eventually(t, func() bool { n, _ := m.arrivals.Length(); return n == want }, patience, time.Millisecond)
	}

	const number, share = 40, 7 // messages of 1 MiB and a header
	body := strings.Repeat("x", 1<<20)
	clients.Go(func() {
		for i := range number {
			send := &remoting.Command{Code: remoting.SendMessage, Body: []byte(body)}
			assert.NoError(t, flooder.Tell(send.Set("topic", "flood").Set("flag", i)))
		}
	})
	awaitQueued(share)
	clients.Go(func() {
		_, err := o.ask(remoting.SendMessage, body, "topic", "orders")
		assert.NoError(t, err)
	})
	awaitQueued(share + 1)
	resume()
	for i := range number {
		require.EqualValues(t, i, o.storedAt("flood", int64(i)).Flag)
	}
}
