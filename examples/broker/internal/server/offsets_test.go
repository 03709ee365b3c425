package server

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestOffsetsOfAQueueThatCannotBeRead(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders", "readQueueNums", 1, "writeQueueNums", 2, "perm", permWrite)
	for queue := range 2 {
		about := []any{"consumerGroup", "g", "topic", "orders", "queueId", queue, "commitOffset", 7}
		o.refused(remoting.NoPermission, "can't be read", remoting.PullMessage, "", about...)
		require.Zero(t, o.must(remoting.GetMaxOffset, "", about...).Int("offset"))
		o.must(remoting.UpdateConsumerOffset, "", about...)
		require.EqualValues(t, 7, o.must(remoting.QueryConsumerOffset, "", about...).Int("offset"))
	}
	o.refused(remoting.Illegal, "no queue 2", remoting.GetMaxOffset, "", "topic", "orders", "queueId", 2)
}

func TestSearchForTheUpperBoundary(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	o.sendTagged("orders", "a", "b", "c")
	for timestamp, want := range map[int64]int64{1: 0, math.MaxInt64: 2} {
		found := o.must(remoting.SearchOffsetByTimestamp, "",
			"topic", "orders", "timestamp", timestamp, "boundaryType", "UPPER")
		require.Equal(t, want, found.Int("offset"), timestamp)
	}
}

// awaitTopic blocks until the broker has loaded a topic from its store.
func (o *one) awaitTopic(name string) {
	o.Helper()
	require.Eventually(o, func() bool { return o.broker.settings.entry(name).exists }, patience, 5*time.Millisecond)
}

func TestAStoppingSlaveKeepsTheOffsetsThatItAcknowledges(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0)
	o.broker = c.brokers[1]
	o.awaitTopic("orders")
	require.Eventually(t, o.broker.hasJoined, patience, 5*time.Millisecond)
	c.stop(0, 1)

	// Close has ended the periodic saves, and the port is still open.
	o.broker.stop()
	o.broker.loops.Wait()
	o.commitOrders("g", 1)
	c.stop(1, 2)
	c.start(1, 2)
	o.broker = c.brokers[1]
	o.awaitTopic("orders")
	require.Equal(t, "1", o.offsetInOrders("g"))
}

func TestAStoppingMasterKeepsTheOffsetsThatItAcknowledges(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")

	// Close has made its last save, and the port is still open.
	o.broker.leave()
	o.broker.handOver()
	o.commitOrders("g", 1)
	saved, err := savedNumber(t.Context(), o.broker.store, offsetKeys+"g/orders/0", kv.Linearizable)
	require.NoError(t, err)
	require.EqualValues(t, 1, saved)
}
