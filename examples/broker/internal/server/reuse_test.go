package server

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// setSince changes the time at which a topic was deleted or created again.
func (o *one) setSince(topic string, since time.Time) {
	o.Helper()
	require.NoError(o, o.broker.settings.change(o.Context(), topic, func(old topicEntry) (*catalog.Record, error) {
		old.Since = since.UnixNano()
		return &old.Record, nil
	}))
}

func TestASlowClockDropsNoMessageOfATopicThatWasCreatedAgain(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	o.setSince("orders", time.Now().Add(time.Hour)) // by the clock of an earlier master
	id := o.sendPending("committed", halfProperties("t"))
	o.must(endTransaction, "", decision(id, "t", transactionCommit)...)
	o.sendPending("timer", property(timerDelayMillis, "1"))
	require.Equal(t, "committed", string(o.storedAt("orders", 0).Body))
	require.Eventually(t, func() bool {
		pulled, err := o.ask(remoting.PullMessage, "", "topic", "orders", "maxMsgNums", 32)
		return err == nil && bytes.Contains(pulled.Body, []byte(timerDelayMillis))
	}, patience, 5*time.Millisecond)
}

// Brokers up to release 0.2 did not store the settings of retry topics.
func TestDeletingARetryTopicOfAnOlderBrokerHidesItsMessages(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	require.NoError(t, m.append(t.Context(), m.ack, &message.Message{Topic: "%RETRY%g", Body: []byte("old")}))
	o.storedAt("%RETRY%g", 0)
	o.must(deleteTopic, "", "topic", "%RETRY%g")
	o.refused(remoting.PullNotFound, "", remoting.PullMessage, "", "topic", "%RETRY%g")
}

func TestADeletionIsKeptWhileItsTopicHasPendingMessages(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	o.sendPending("old", halfProperties("t"))
	require.Eventually(t, func() bool { return m.pending.Counts().HalfMessages > 0 }, patience, time.Millisecond)
	require.NoError(t, m.settings.change(t.Context(), "orders", func(old topicEntry) (*catalog.Record, error) {
		return &catalog.Record{Topic: old.Topic, Deleted: true, Since: 1}, nil // before the log's first entry
	}))
	require.NoError(t, m.pruneDeleted(t.Context()))
	require.Equal(t, []string{"topics/orders"}, o.keysUnder(topicKeys))
}
