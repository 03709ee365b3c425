package server

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// sendKeyed sends a message with the key "k" to queue 0, and returns it as it was stored.
func (o *one) sendKeyed(topic, body string) message.Message {
	o.Helper()
	sent := o.must(remoting.SendMessage, body, "topic", topic, "queueId", 0, "properties", property(message.Keys, "k"))
	return o.storedAt(topic, sent.Int("queueOffset"))
}

func recordBodies(t *testing.T, records []byte) (bodies []string) {
	for len(records) > 0 {
		m, size, err := message.Decode(records)
		require.NoError(t, err)
		bodies, records = append(bodies, string(m.Body)), records[size:]
	}
	return bodies
}

// requireOnly checks that every way to read queue 0 of a topic finds one message.
func (o *one) requireOnly(want message.Message) {
	o.Helper()
	queue := []any{"topic", want.Topic, "queueId", 0}
	with := func(fields ...any) []any { return append(fields, queue...) }
	for code, fields := range map[remoting.Code][]any{
		remoting.PullMessage:  with("queueOffset", 0, "maxMsgNums", 32),
		remoting.QueryMessage: with("key", "k", "maxNum", 32),
	} {
		require.Equal(o, []string{string(want.Body)}, recordBodies(o.T, o.must(code, "", fields...).Body), code)
	}
	for code, fields := range map[remoting.Code][]any{
		remoting.GetMinOffset:            queue,
		remoting.SearchOffsetByTimestamp: with("timestamp", 0),
		remoting.QueryConsumerOffset:     with("consumerGroup", "billing"), // the queue counts as new
	} {
		require.Equal(o, want.Offset, o.must(code, "", fields...).Int("offset"), code)
	}
	require.Contains(o, string(o.must(getTopicStats, "", queue...).Body),
		fmt.Sprintf(`"maxOffset":%d,"minOffset":%d}`, want.Offset+1, want.Offset))
	require.GreaterOrEqual(o, o.must(getEarliestStoreTime, "", queue...).Int("timestamp"), want.Stored.UnixMilli())
}

func (o *one) keysUnder(prefix string) (keys []string) {
	found, err := o.broker.store.Range(o.Context(), kv.RangeOptions{Prefix: []byte(prefix)})
	require.NoError(o, err)
	for _, item := range found.Items {
		keys = append(keys, string(item.Key))
	}
	return keys
}

func TestATopicThatIsCreatedAgainStartsEmpty(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	o.sendKeyed("kept", "other")
	o.sendKeyed("orders", "old 0")
	old := o.sendKeyed("orders", "old 1")
	for _, topic := range []string{"orders", "kept"} {
		o.must(remoting.UpdateConsumerOffset, "", "consumerGroup", "billing", "topic", topic, "commitOffset", 1)
	}
	o.must(remoting.QueryConsumerOffset, "", "consumerGroup", "new", "topic", "orders")
	o.must(remoting.LockBatch, `{"consumerGroup":"billing","clientId":"c","mqSet":[{"topic":"orders"}]}`)
	place, err := o.broker.index.At(topics.Queue{Topic: "orders"}, 1)
	require.NoError(t, err)
	require.False(t, m.settings.outlived("orders", place.Time))

	for _, topic := range []string{"orders", "orders", "missing", "%RETRY%missing"} {
		o.must(deleteTopic, "", "topic", topic)
	}
	o.refused(remoting.NoPermission, "reserved", deleteTopic, "", "topic", delayTopic)
	o.refused(remoting.Illegal, "is no name", deleteTopic, "", "topic", "a/b")
	for _, code := range []remoting.Code{remoting.PullMessage, getTopicConfig, getTopicStats} {
		o.refused(remoting.TopicNotExist, "no topic", code, "", "topic", "orders")
	}
	o.refused(remoting.QueryNotFound, "deleted", remoting.QueryMessage, "", "topic", "orders", "key", "k")
	require.NoError(t, m.progress.save(t.Context()))
	require.Equal(t, []string{"offsets/billing/kept/0"}, o.keysUnder(offsetKeys))
	require.Empty(t, append(o.keysUnder(startKeys), o.keysUnder(lockKeys)...))
	m.settings.mu.Lock()
	m.settings.count()
	used := m.settings.used
	m.settings.mu.Unlock()
	require.Equal(t, topicCounts{topics: 1, queues: 1}, used)

	// A send and a commit that were in progress during the deletion.
	require.NoError(t, m.append(t.Context(), m.ack, &message.Message{Topic: "orders", Body: []byte("late")}))
	m.progress.set("offsets/billing/orders/0", 1)
	fresh := o.sendKeyed("orders", "new")
	o.requireOnly(fresh)
	o.refused(remoting.SystemError, "was deleted", remoting.ViewMessageByID, "", "offset", old.Position)
	o.must(remoting.ViewMessageByID, "", "offset", fresh.Position)
	require.True(t, m.settings.outlived("orders", place.Time))
	require.False(t, m.settings.outlived("orders", time.Now()))
}

func TestDelayedMessagesAreDeletedWithTheirTopic(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	delayed := []any{"topic", "orders", "queueId", 0, "properties", property(message.DelayLevel, "1")}
	o.must(remoting.SendMessage, "old", delayed...)
	o.must(deleteTopic, "", "topic", "orders")
	o.must(remoting.SendMessage, "new", delayed...)
	pulled := o.must(remoting.PullMessage, "", "topic", "orders", "maxMsgNums", 32,
		"queueOffset", o.must(remoting.GetMinOffset, "", "topic", "orders").Int("offset"),
		"sysFlag", pullWaits, "suspendTimeoutMillis", patience.Milliseconds())
	require.Equal(t, []string{"new"}, recordBodies(t, pulled.Body))
}

func TestDeletedDeadLettersStayDeletedAfterARestart(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	o.sendKeyed("%DLQ%g", "old")
	o.must(deleteTopic, "", "topic", "%DLQ%g")
	c.stop(0, 1)
	c.start(0, 1)
	o.broker = c.brokers[c.master()]
	o.broker.master.Load().registerDeadLetters(t.Context())
	require.NotContains(t, o.broker.settings.list(), "%DLQ%g")
	o.refused(remoting.PullNotFound, "", remoting.PullMessage, "", "topic", "%DLQ%g")
	o.requireOnly(o.sendKeyed("%DLQ%g", "new"))
}

func TestDeletionsAndSettingsSurviveAFailover(t *testing.T) {
	t.Parallel()
	c := three(t)
	first := c.master()
	o := &one{t, c.brokers[first], c.client()}
	o.sendKeyed("orders", "old")
	o.sendKeyed("gone", "old")
	o.must(deleteTopic, "", "topic", "orders")
	o.must(deleteTopic, "", "topic", "gone")
	fresh := o.sendKeyed("orders", "new")
	slave := &one{t, c.brokers[(first+1)%3], o.client}
	slave.must(updateBrokerConfig, "brokerPermission=4")
	c.stop(first, first+1)

	o.broker = c.brokers[c.master()]
	o.requireOnly(fresh)
	o.refused(remoting.NoPermission, "brokerPermission", remoting.SendMessage, "x", "topic", "orders")
	require.Eventually(t, func() bool {
		route, err := o.client.Route(t.Context(), "orders")
		return err == nil && route.Queues[0].Perm == permRead
	}, patience, 5*time.Millisecond)
	_, err := o.client.Route(t.Context(), "gone")
	require.ErrorContains(t, err, "no broker has the topic")
	o.must(deleteTopic, "", "topic", "orders") // with a broker down
}

func TestAReplacedMasterChangesNoTopic(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.sendKeyed("orders", "kept")
	_, err := o.broker.store.Put(t.Context(), []byte(masterKey), []byte("term 99999999999999999999"))
	require.NoError(t, err)
	for _, code := range []remoting.Code{deleteTopic, remoting.CreateTopic} {
		o.refused(remoting.SystemError, errReplaced.Error(), code, "", "topic", "orders", "perm", 0)
	}
	require.Equal(t, permRead|permWrite, o.broker.settings.list()["orders"].Perm)
}

func TestOnlyDeletionsThatHideNothingArePruned(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	o.sendKeyed("hidden", "old")
	for _, name := range []string{"hidden", "expired"} {
		require.NoError(t, m.settings.change(t.Context(), name, func(topicEntry) (*catalog.Record, error) {
			return &catalog.Record{Topic: namesrv.Topic{Name: name}, Deleted: true, Since: 1}, nil
		}))
	}
	o.must(remoting.CreateTopic, "", "topic", "recent")
	o.must(deleteTopic, "", "topic", "recent")
	require.Equal(t, []string{"topics/hidden", "topics/recent"}, o.keysUnder(topicKeys))
}

func TestTopicSettingsForTools(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders", "attributes", "+message.type=FIFO")
	o.must(remoting.CreateTopic, "", "topic", "orders", "readQueueNums", 2, "writeQueueNums", 1, "order", true)
	require.JSONEq(t, `{"topicName":"orders","readQueueNums":2,"writeQueueNums":1,"perm":6,"order":true,
		"attributes":{"message.type":"FIFO"},"topicFilterType":"SINGLE_TAG","topicSysFlag":0}`,
		string(o.must(getTopicConfig, "", "topic", "orders").Body))
	for _, attribute := range []string{"+cleanup.policy=COMPACTION", "+colour=red"} {
		o.refused(remoting.Illegal, "attribute", remoting.CreateTopic, "", "topic", "x", "attributes", attribute)
	}
	const list = `{"topicConfigList":[{"topicName":%q,"readQueueNums":1,"writeQueueNums":1,"perm":6},
		{"topicName":"second","readQueueNums":%d,"writeQueueNums":1,"perm":6}]}`
	o.refused(remoting.Illegal, "second", createTopicList, fmt.Sprintf(list, "refused", maxQueues+1))
	o.must(createTopicList, fmt.Sprintf(list, "first", 3))

	var all struct{ TopicConfigTable map[string]catalog.Config }
	require.NoError(t, json.Unmarshal(o.must(getAllTopicConfig, "").Body, &all))
	require.NotContains(t, all.TopicConfigTable, "refused")
	require.Equal(t, 3, all.TopicConfigTable["second"].Read)
	registered, _ := o.broker.registration()
	require.Len(t, all.TopicConfigTable, len(registered.Topics))
	for name := range registered.Topics {
		o.must(getTopicStats, "", "topic", name)
	}
}

func TestBrokerSettingsChangeAtRunTime(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	shown := func() string { return string(o.must(remoting.GetBrokerConfig, "").Body) }
	o.sendKeyed("orders", "x")
	o.refused(remoting.NoPermission, `"listenPort" cannot`, updateBrokerConfig, "brokerPermission=0\nlistenPort=1")
	o.refused(remoting.NoPermission, "from 0 to 7", updateBrokerConfig, "brokerPermission=8")
	require.Contains(t, shown(), "brokerPermission=6\n")

	o.must(updateBrokerConfig, "maxMessageSize=2\nautoCreateTopicEnable=false")
	o.must(updateBrokerConfig, "brokerPermission=2")
	require.Contains(t, shown(), "maxMessageSize=2\n")
	o.refused(remoting.Illegal, "maxMessageSize is 2", remoting.SendMessage, "xxx", "topic", "orders")
	o.refused(remoting.TopicNotExist, "autoCreate", remoting.SendMessage, "x", "topic", "other")
	o.refused(remoting.NoPermission, "brokerPermission", remoting.PullMessage, "", "topic", "orders")

	o.must(updateBrokerConfig, "maxMessageSize=\nbrokerPermission=4")
	require.Contains(t, shown(), "maxMessageSize=1000\n")
	o.refused(remoting.NoPermission, "brokerPermission", remoting.SendMessage, "x", "topic", "orders")
	o.must(remoting.PullMessage, "", "topic", "orders")
	o.must(remoting.SendMessage, "x", "topic", "%RETRY%billing")
}

func TestAnOverrideIsClearedWithoutAnEmptyValue(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(updateBrokerConfig, "brokerPermission=4\nmaxMessageSize=2")
	o.refused(remoting.NoPermission, `"listenPort" cannot`, updateBrokerConfig, "clearOverride=listenPort")
	o.must(updateBrokerConfig, "clearOverride=brokerPermission")
	o.must(remoting.SendMessage, "x", "topic", "orders")
	left, err := o.broker.syncOverrides(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]string{"maxMessageSize": "2"}, left.keys)
}
