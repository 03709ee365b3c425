package server

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/arrivals"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

func property(name, value string) message.Properties { return message.Properties("").With(name, value) }

// storedAt waits for a message of queue 0, and returns it as consumers receive it.
func (o *one) storedAt(topic string, offset int64) message.Message {
	o.Helper()
	var place topics.Place
	require.Eventually(o, func() bool {
		var err error
		place, err = o.broker.index.At(topics.Queue{Topic: topic}, offset)
		return err == nil
	}, patience, 5*time.Millisecond, "message %d of %s", offset, topic)
	record, err := o.broker.read(nil, place)
	require.NoError(o, err)
	m, _, err := message.Decode(record)
	require.NoError(o, err)
	return m
}

func (o *one) awaitRegistered(topic string) {
	o.Helper()
	require.Eventually(o, func() bool {
		r, _ := o.broker.registration()
		return r.Topics[topic].Perm&permRead != 0
	}, patience, 5*time.Millisecond, topic)
}

func TestBadInputIsRefused(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	for _, code := range []remoting.Code{remoting.SendMessage, remoting.CreateTopic, remoting.QueryMessage} {
		for _, topic := range []string{"", "%RETRY%", "%RETRY%a/b", "%DLQ%a/b", "%DLQ%" + strings.Repeat("x", 123)} {
			o.refused(remoting.Illegal, "is no name for a topic", code, "x", "topic", topic)
		}
	}
	for _, topic := range []string{delayTopic, setAsideTopic, inheritedTopic, "RMQ_SYS_TRANS_HALF_TOPIC"} {
		o.refused(remoting.NoPermission, "reserved", remoting.SendMessage, "x", "topic", topic)
		o.refused(remoting.NoPermission, "reserved", remoting.CreateTopic, "", "topic", topic)
	}
	for field, value := range map[string]any{"queueId": "one", "reconsumeTimes": -1, "sysFlag": int64(1) << 32} {
		o.refused(remoting.Illegal, field, remoting.SendMessage, "x", "topic", "orders", field, value)
	}
	for field, value := range map[string]any{"readQueueNums": "many", "writeQueueNums": maxQueues + 1, "perm": -1} {
		o.refused(remoting.Illegal, field, remoting.CreateTopic, "", "topic", "orders", field, value)
	}
	for why, properties := range map[string]message.Properties{
		"for a client":  property(message.ReplyTo, "a\nb"),
		"a delay level": property(message.DelayLevel, "soon"),
		"1024 keys":     property(message.Keys, strings.Repeat("k ", maxKeys+1)),
	} {
		o.refused(remoting.Illegal, why, remoting.SendMessage, "x", "topic", "orders", "properties", properties)
	}
	part := string((&message.Message{}).AppendToBatch(nil))
	tooMany := strings.Repeat(part, message.MaxBatch+1)
	o.refused(remoting.Illegal, "split", remoting.SendBatchMessage, tooMany, "b", "orders")
	o.refused(remoting.Illegal, "no batches", remoting.SendBatchMessage, part, "b", "%RETRY%g")
	require.Zero(t, o.must(remoting.SendMessage, "x", "topic", "orders").Int("queueOffset"), "nothing was stored")
}

func TestSendsAgreeWithRocketMQ(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders", "readQueueNums", 4, "writeQueueNums", 2)
	require.EqualValues(t, 3, o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 3).Int("queueId"))
	o.refused(remoting.SystemError, "no queue 4", remoting.SendMessage, "x", "topic", "orders", "queueId", 4)

	for i, properties := range []string{"A\x01b", "A\x01b\x02", "MSG_REGION\x01moon\x02A\x01b"} {
		sent := o.must(remoting.SendMessage, "x", "topic", "orders", "sysFlag", 0x31, "properties", properties)
		require.Equal(t, "true", sent.Get(message.TraceOn))
		m := o.storedAt("orders", int64(i))
		require.EqualValues(t, "A\x01b\x02MSG_REGION\x01DefaultRegion\x02TRACE_ON\x01true\x02", m.Properties)
		require.EqualValues(t, 1, m.SysFlag, "the record has no IPv6 hosts")
	}

	retry := func(group string, times int) {
		o.must(remoting.SendMessage, fmt.Sprint(times), "topic", retryPrefix+group,
			"reconsumeTimes", times, "maxReconsumeTimes", 2)
	}
	retry("g", 2)
	retry("g", 3)
	require.Equal(t, "2", string(o.storedAt("%RETRY%g", 0).Body))
	require.Equal(t, "3", string(o.storedAt("%DLQ%g", 0).Body))
	o.awaitRegistered("%DLQ%g")

	// A key without a lease, so that the lock cannot expire on a slow machine.
	_, err := o.broker.store.Put(t.Context(), []byte(lockKeys+"orderly/orders/0"), []byte("client"))
	require.NoError(t, err)
	retry("orderly", 1)
	require.Equal(t, "1", string(o.storedAt("%DLQ%orderly", 0).Body))

	position := o.storedAt("orders", 0).Position
	o.must(remoting.ConsumerSendMessageBack, "", "group", "h", "offset", position, "delayLevel", -1)
	require.EqualValues(t, 1, o.storedAt("%DLQ%h", 0).Reconsumed)
	o.awaitRegistered("%DLQ%h")
}

func TestNextAttempt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		group               string
		times, level, limit int32
		properties          int
		// queue is that of the delay topic, or -1 for a dead letter.
		queue int32
		unfit bool
	}{
		"first":             {group: "g", limit: 16, queue: 2},
		"chosen level":      {group: "g", level: 1, limit: 16},
		"past all levels":   {group: "g", times: math.MaxInt32 - 1, limit: math.MaxInt32, queue: 17},
		"negative count":    {group: "g", times: -9, limit: 16, queue: 2},
		"at the limit":      {group: "g", times: 16, limit: 16, queue: -1},
		"at the maximum":    {group: "g", times: math.MaxInt32, limit: 16, queue: -1},
		"long group":        {group: strings.Repeat("g", 121), limit: 16, queue: -1, unfit: true},
		"properties filled": {group: "g", limit: 16, properties: math.MaxInt16, queue: -1, unfit: true},
	} {
		failed := message.Message{
			Topic: "orders", Reconsumed: c.times, Properties: message.Properties(strings.Repeat("x", c.properties)),
		}
		next, topic, unfit := nextAttempt(failed, c.group, 0, c.level, c.limit)
		require.NoError(t, next.Check(), name)
		require.Equal(t, c.unfit, unfit != nil, name)
		require.Positive(t, next.Reconsumed, name)
		if c.queue < 0 {
			require.Equal(t, dlqPrefix+c.group, next.Topic, name)
		} else {
			postpone(&next)
			require.Equal(t, c.queue, next.Queue, name)
			require.NoError(t, resume(&next), name)
			require.Equal(t, retryPrefix+c.group, next.Topic, name)
		}
		require.Equal(t, topic, next.Topic, name)
	}
}

// TestAStoreWithBadDataRecovers stores what older brokers accepted, and restarts the broker.
func TestAStoreWithBadDataRecovers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	m := c.brokers[c.master()].master.Load()
	undeliverable := []message.Properties{
		"", property(message.RealTopic, "a/b"), property(message.RealTopic, delayTopic),
		property(message.RealTopic, "orders").With(message.RealQueue, "-1"),
	}
	old := []*message.Message{{Topic: "%RETRY%a/b"}, {Topic: "%DLQ%old"}}
	for i, properties := range undeliverable {
		old = append(old, &message.Message{Topic: delayTopic, Body: []byte(strconv.Itoa(i)), Properties: properties})
	}
	require.NoError(t, m.append(t.Context(), node.AckQuorum, old...))
	require.NoError(t, m.settings.create(t.Context(), namesrv.Topic{Name: delayTopic, Read: 1, Write: 1, Perm: 6}))
	require.NoError(t, m.progress.save(t.Context()))
	badKey := []byte(queueKeys + "%RETRY%a/b/0")
	_, err := m.store.Get(t.Context(), badKey)
	require.NoError(t, err)

	c.stop(0, 1)
	c.start(0, 1)
	o := &one{t, c.brokers[c.master()], c.client()}
	require.NoError(t, o.broker.master.Load().progress.save(t.Context()))
	_, err = o.broker.store.Get(t.Context(), badKey)
	require.ErrorIs(t, err, kv.ErrNotFound, "an older broker could not take over")
	o.refused(remoting.NoPermission, "reserved", remoting.SendMessage, "x", "topic", delayTopic)
	o.must(remoting.SendMessage, "later", "topic", "orders", "properties", property(message.DelayLevel, "1"))
	require.Equal(t, "later", string(o.storedAt("orders", 0).Body))
	for i, properties := range undeliverable {
		require.Equal(t, properties, o.storedAt(setAsideTopic, int64(i)).Properties)
	}
	o.awaitRegistered(setAsideTopic)
	o.awaitRegistered("%DLQ%old")
}

func TestTopicLimits(t *testing.T) {
	t.Parallel()
	s := startOne(t).broker.settings
	topic := func(name string, queues int) namesrv.Topic { return namesrv.Topic{Name: name, Read: queues, Write: 1} }
	require.NoError(t, s.create(t.Context(), topic("old", 8)))
	require.NoError(t, s.configure(t.Context(), catalog.Config{Topic: topic("old", 4)}))
	s.count()
	require.Equal(t, topicCounts{topics: 1, queues: 4}, s.used)

	s.used.topics = maxAutoTopics - 1
	require.NoError(t, s.reserve(topic("a", 1), maxAutoTopics))
	require.ErrorContains(t, s.reserve(topic("b", 1), maxAutoTopics), "16000 topics")
	require.NoError(t, s.reserve(topic("a", 1), maxAutoTopics), "a second send to the same new topic")
	s.release(topic("a", 1))
	s.release(topic("a", 1))
	require.NoError(t, s.reserve(topic("b", 1), maxAutoTopics))
	require.NoError(t, s.reserve(topic("c", 1), maxTopics))

	s.used = topicCounts{topics: maxTopics + 1, groupTopics: maxGroupTopics - 1, queues: maxAllQueues + 1}
	require.ErrorContains(t, s.reserve(topic("old", 5), maxTopics), "queues")
	require.NoError(t, s.reserve(topic("old", 4), maxTopics))
	require.NoError(t, s.reserve(topic("%DLQ%g", 1), maxAutoTopics))
	require.ErrorContains(t, s.reserve(topic("%DLQ%h", 1), maxAutoTopics), "dead-letter topics")
}

func TestManySmallMessagesAreSplitIntoBatchesThatTheLogAccepts(t *testing.T) {
	t.Parallel()
	q := arrivals.NewQueue()
	for range 3 {
		require.NoError(t, q.Add(&arrivals.Arrival{Records: make([][]byte, message.MaxBatch/2)}))
	}
	require.Len(t, q.Take(), 2)
	require.Len(t, q.Take(), 1)
}
