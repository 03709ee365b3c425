package server

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

func withLevel(level int) message.Properties {
	return property(message.DelayLevel, strconv.Itoa(level))
}

func TestLevelsAreTranslated(t *testing.T) {
	t.Parallel()
	levels := delayLevels{2 * time.Hour, 0, time.Second, 90 * time.Second}
	for level, want := range map[int]struct {
		level string
		timer time.Duration
	}{0: {level: "0"}, 1: {level: "18"}, 2: {}, 3: {level: "1"}, 4: {timer: 90 * time.Second}, 99: {timer: 90 * time.Second}} {
		msg := message.Message{Properties: withLevel(level).With(timerDelaySeconds, "5")}
		require.Equal(t, want.timer, levels.translate(&msg), level)
		require.Equal(t, want.level, msg.Properties.Get(message.DelayLevel), level)
		require.Equal(t, level == 0, hasTimer(msg.Properties), "level %d overrides a timer", level)
	}
}

func (o *one) awaitTimers(n int) {
	o.Helper()
	require.Eventually(o, func() bool { return o.broker.master.Load().pending.Counts().Timers == n },
		patience, 5*time.Millisecond)
}

// A delay of 30 days is longer than both the retention and timerMaxDelaySec.
func TestLongLevelsAndTheirRetriesWaitOutsideTheLog(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d\nmessageDelayLevel=%s30d",
		freePorts(t, 1), strings.Repeat("2h ", 19)))
	o := &one{t, c.brokers[c.master()], c.client()}
	o.must(remoting.SendMessage, "long", "topic", "orders", "properties", withLevel(20))
	o.awaitTimers(1)

	// The retry after 17 others has level 20, and the one before it level 19.
	for offset, times := range []int{17, 16} {
		o.must(remoting.SendMessage, "failed", "topic", "orders", "reconsumeTimes", times)
		failed := o.storedAt("orders", int64(offset))
		o.must(remoting.ConsumerSendMessageBack, "", "group", "g", "offset", failed.Position, "maxReconsumeTimes", 99)
	}
	o.awaitTimers(2)
	require.NoError(t, o.broker.index.WaitMessage(t.Context(), topics.Queue{Topic: delayTopic, ID: 17}, 0))

	batch := (&message.Message{Properties: withLevel(20)}).AppendToBatch(nil)
	o.refused(remoting.Illegal, "default delays", remoting.SendBatchMessage, string(batch), "b", "orders")
	o.refused(remoting.Illegal, "default delays", remoting.SendMessage, "", "topic", "orders", "producerGroup", "p",
		"properties", withLevel(20).With(message.TransactionFirst, "true"))
}

func TestAChangedTableDoesNotAffectWaitingMessages(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d\nmessageDelayLevel=7d 1s 2s", freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	began := time.Now().Truncate(time.Millisecond)
	for level, topic := range []string{"week", "second", "two"} {
		o.must(remoting.SendMessage, topic, "topic", topic, "properties", withLevel(level+1))
	}
	c.stop(0, 1)
	c.configs[0].DelayLevels = []time.Duration{0}
	c.start(0, 1)
	o = &one{t, c.brokers[c.master()], c.client()}
	require.GreaterOrEqual(t, o.storedAt("second", 0).Stored.Sub(began), time.Second)
	two := o.storedAt("two", 0)
	require.GreaterOrEqual(t, two.Stored.Sub(began), 2*time.Second)
	require.Empty(t, two.Properties.Get(message.DelayLevel))
	o.awaitTimers(1)
	require.Nil(t, o.broker.master.Load().knownTail(topics.Queue{Topic: "week"}))
}

func TestADelayedMessageGoesToAQueueThatStillExists(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders", "readQueueNums", 1, "writeQueueNums", 4)
	o.must(remoting.SendMessage, "late", "topic", "orders", "queueId", 3, "properties", withLevel(1))
	o.must(remoting.SendMessage, "last", "topic", "orders", "queueId", 0, "properties", withLevel(1))
	require.Equal(t, "late", string(o.storedAt("orders", 0).Body))
}

func TestADefaultDelayEndsWhenTheClockStepsPastIt(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	var step, readings atomic.Int64
	o.broker.master.Load().wall = func() time.Time {
		defer readings.Add(1)
		return time.Now().Add(time.Duration(step.Load()))
	}
	o.must(remoting.SendMessage, "in two hours", "topic", "orders", "properties", withLevel(18))
	require.Eventually(t, func() bool { return readings.Load() >= 2 }, patience, 5*time.Millisecond)

	step.Store(int64(8 * time.Hour))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, o.broker.index.WaitMessage(ctx, topics.Queue{Topic: "orders"}, 0))
}
