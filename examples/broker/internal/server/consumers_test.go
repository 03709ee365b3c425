package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// sendTagged stores a message for each tag in queue 0, with the tag as its body.
func (o *one) sendTagged(topic string, tags ...string) {
	var messages []*message.Message
	for _, tag := range tags {
		properties := message.Properties("").With(message.Tags, tag)
		messages = append(messages, &message.Message{Topic: topic, Body: []byte(tag), Properties: properties})
	}
	m := o.broker.master.Load()
	_ = m.append(o.Context(), m.ack, messages...) // on a slow disk the outcome is only known below
	require.NoError(o, o.broker.index.WaitIndexed(o.Context(), o.broker.messages.Ledger().Last().Index))
}

// pullTagged describes the answer to a pull of group g: its code, its next offset and its bodies.
func (o *one) pullTagged(topic string, fields ...any) string {
	fields = append([]any{"consumerGroup", "g", "topic", topic, "maxMsgNums", 32}, fields...)
	answer, err := o.ask(remoting.PullMessage, "", fields...)
	require.NotNil(o, answer, "%v", err)
	var bodies []string
	for b := answer.Body; len(b) > 0; {
		m, size, err := message.Decode(b)
		require.NoError(o, err)
		bodies, b = append(bodies, string(m.Body)), b[size:]
	}
	return fmt.Sprintf("%d %s %q", answer.Code, answer.Get("nextBeginOffset"), bodies)
}

func TestPullsAreFilteredByTag(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	o.sendTagged("orders", "a", "b", "", "c", "ab")
	o.sendTagged("%RETRY%g", "a")
	const all = `0 5 ["a" "b" "" "c" "ab"]`
	require.Equal(t, all, o.pullTagged("orders"), "no subscription is known")

	o.must(remoting.Heartbeat, `{"clientID":"c","consumerDataSet":[{"groupName":"g","subscriptionDataSet":[
		{"topic":"orders","subString":"b","subVersion":"7"},{"topic":"%RETRY%g","subString":"*","subVersion":7}]}]}`)
	require.Equal(t, `0 5 ["b"]`, o.pullTagged("orders", "subVersion", 7))
	require.Equal(t, all, o.pullTagged("orders", "subVersion", 8), "the heartbeat is outdated")
	require.Equal(t, `0 1 ["a"]`, o.pullTagged("%RETRY%g"))
	require.Equal(t, `20 5 []`, o.pullTagged("orders", "queueOffset", 2))
	own := []any{"sysFlag", pullSubscribes, "subscription", " c||a || "}
	require.Equal(t, `0 5 ["a" "c"]`, o.pullTagged("orders", own...))
	require.Equal(t, `0 1 ["a"]`, o.pullTagged("orders", append(own, "maxMsgNums", 1)...))

	other, reconnected := &one{t, o.broker, caller.New("")}, &one{t, o.broker, caller.New("")}
	defer other.client.Close()
	defer reconnected.client.Close()
	require.Equal(t, all, reconnected.pullTagged("orders"), "it could be a new member")
	require.Equal(t, "24  []", reconnected.pullTagged("orders", "expressionType", "TAG"), "a Go client may not filter")
	other.must(remoting.Heartbeat, `{"clientID":"d","consumerDataSet":[{"groupName":"g","subscriptionDataSet":[
		{"topic":"orders","subString":"c","subVersion":9}]}]}`)
	require.Equal(t, `0 5 ["b"]`, o.pullTagged("orders"), "each member has its own subscription")
	require.Equal(t, `0 5 ["c"]`, other.pullTagged("orders"))
	require.Equal(t, all, reconnected.pullTagged("orders"), "it could be either member")

	o.sendTagged("orders", append(make([]string, pullMessages), "b")...)
	require.Equal(t, fmt.Sprintf(`20 %d []`, 5+pullMessages), o.pullTagged("orders", "queueOffset", 5))
	require.Equal(t, fmt.Sprintf(`0 %d ["b"]`, 6+pullMessages), o.pullTagged("orders", "queueOffset", 5+pullMessages))
}

func TestBadConsumerRequestsAreRefused(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	for _, group := range []string{"a/b", strings.Repeat("g", 5000)} {
		for _, code := range []remoting.Code{
			remoting.PullMessage, remoting.UpdateConsumerOffset,
			remoting.QueryConsumerOffset, remoting.GetConsumerListByGroup,
		} {
			o.refused(remoting.Illegal, "no name for a group", code, "",
				"consumerGroup", group, "topic", "orders", "commitOffset", 1)
		}
		o.refused(remoting.Illegal, "no name for a group", remoting.LockBatch,
			fmt.Sprintf(`{"consumerGroup":%q,"clientId":"c"}`, group))
	}
	about := []any{"consumerGroup", "g", "topic", "orders"}
	for _, offset := range []string{"", "-1", "x"} {
		o.refused(remoting.Illegal, "commitOffset", remoting.UpdateConsumerOffset, "",
			append(about, "commitOffset", offset)...)
	}
	o.refused(remoting.Illegal, "in queueOffset", remoting.PullMessage, "", append(about, "queueOffset", "x")...)
	o.refused(remoting.Illegal, "no name for a client", remoting.Heartbeat, `{"consumerDataSet":[{"groupName":"g"}]}`)
	o.refused(remoting.Illegal, "no name for a group", remoting.Heartbeat,
		`{"clientID":"c","consumerDataSet":[{"groupName":"a/b"},{"groupName":"g"}]}`)
	require.Equal(t, []string{"g"}, o.broker.groups.names())

	m := o.broker.master.Load()
	o.must(remoting.GetMaxOffset, "", "topic", "%RETRY%unknown")
	m.mu.Lock()
	_, kept := m.tails[topics.Queue{Topic: "%RETRY%unknown"}]
	m.mu.Unlock()
	require.False(t, kept, "asking for a queue takes no memory")

	// Several full transactions of the longest keys.
	longest := topics.Queue{Topic: strings.Repeat("t", 127), ID: 1023}
	for i := range 3 * savedAtOnce {
		require.NoError(t, m.progress.commit(t.Context(), offsetKey(fmt.Sprintf("%0255d", i), longest), 1))
	}
	require.NoError(t, m.progress.save(t.Context()))
}

func TestUnsavedOffsetsAreBounded(t *testing.T) {
	t.Parallel()
	p := newProgress(nil, "")
	for i := range maxUnsaved {
		require.True(t, p.trySet(fmt.Sprint(i), 1))
	}
	require.False(t, p.trySet("new", 1))
	require.True(t, p.trySet("0", 2))
}

func TestAConnectionHasALimitedNumberOfConsumers(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	beat := func(from, to int) string {
		body := heartbeatBody{ClientID: "c"}
		for i := from; i < to; i++ {
			body.Consumers = append(body.Consumers, consumerData{Group: fmt.Sprint("g", i)})
		}
		text, err := json.Marshal(body)
		require.NoError(t, err)
		return string(text)
	}
	o.must(remoting.Heartbeat, beat(0, maxConnMembers))
	o.must(remoting.Heartbeat, beat(0, maxConnMembers))
	extra := beat(maxConnMembers, maxConnMembers+1)
	o.refused(remoting.SystemError, "at most 1024 consumers", remoting.Heartbeat, extra)
	other := &one{t, o.broker, caller.New("")}
	other.must(remoting.Heartbeat, extra)
	other.must(remoting.Heartbeat, beat(0, 1)) // the member moves, which makes room
	o.must(remoting.Heartbeat, extra)

	o.client.Close()
	other.client.Close()
	g := o.broker.groups
	require.Eventually(t, func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return len(g.all) == 0 && len(g.sessions) == 0 && g.bytes == 0
	}, patience, 5*time.Millisecond)
}

func TestEachQueueLockExpiresSeparately(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	lock := func(client string, ids ...int) (locked []int) {
		body := lockBody{Group: "g", Client: client}
		for _, id := range ids {
			body.Queues = append(body.Queues, lockQueue{Topic: "orders", ID: id})
		}
		text, err := json.Marshal(body)
		require.NoError(t, err)
		var answer struct{ LockOKMQSet []lockQueue }
		require.NoError(t, json.Unmarshal(o.must(remoting.LockBatch, string(text)).Body, &answer))
		for _, q := range answer.LockOKMQSet {
			locked = append(locked, q.ID)
		}
		return locked
	}
	require.Equal(t, []int{0, 1}, lock("first", 1, 0, 1))
	require.Equal(t, []int{2}, lock("second", 0, 1, 2))
	o.must(remoting.UnlockBatch, `{"consumerGroup":"g","clientId":"second","mqSet":[{"topic":"orders","queueId":1}]}`)
	abandoned, err := o.broker.store.Get(t.Context(), []byte("locks/g/orders/1"))
	require.NoError(t, err)

	o.broker.master.Load().locks.newest.Store(nil) // as after leaseShared
	require.Equal(t, []int{0}, lock("first", 0))
	require.NoError(t, o.broker.store.Revoke(t.Context(), abandoned.Lease)) // as after lockTime
	require.Equal(t, []int{1}, lock("second", 0, 1))
}

func TestAHostThatHasAskedForTooManyLocksCanOnlyRenew(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	const body = `{"consumerGroup":"g","clientId":"c","mqSet":[%s]}`
	const own, free = `{"topic":"orders","queueId":0}`, `{"topic":"orders","queueId":1}`
	asked := &o.broker.master.Load().locks.asked
	asked.add("127.0.0.1", maxHostLocks-1, time.Now())
	o.must(remoting.LockBatch, fmt.Sprintf(body, own))
	o.refused(remoting.SystemBusy, "more than 262144 queues", remoting.LockBatch, fmt.Sprintf(body, free))
	require.JSONEq(t, `{"lockOKMQSet":[{"topic":"orders","brokerName":"","queueId":0}]}`,
		string(o.must(remoting.LockBatch, fmt.Sprintf(body, own+","+free)).Body))
	require.Equal(t, []string{"locks/g/orders/0"}, o.keysUnder(lockKeys))

	require.Equal(t, 1, asked.add("another host", 1, time.Now()))
	asked.add("127.0.0.1", 0, time.Now().Add(3*lockTime))
	o.must(remoting.LockBatch, fmt.Sprintf(body, free))
}

// The master that has told the group that it has no offset is gone before the first pull.
func TestANewGroupsStartIsSavedByTheNextMaster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	o.must(remoting.CreateTopic, "", "topic", "orders")
	o.sendTagged("orders", "old")
	o.refused(remoting.QueryNotFound, "", remoting.QueryConsumerOffset, "",
		"consumerGroup", "g", "topic", "orders", "setZeroIfNotFound", false)
	c.stop(0, 1)
	c.start(0, 1)
	o = &one{t, c.brokers[c.master()], c.client()}
	require.Equal(t, "19 1 []", o.pullTagged("orders", "queueOffset", 1))

	key := offsetKey("g", topics.Queue{Topic: "orders"})
	saved, err := savedNumber(t.Context(), o.broker.store, key, kv.Linearizable)
	require.NoError(t, err)
	require.EqualValues(t, 1, saved)
	_, err = o.broker.store.Get(t.Context(), startKey(key))
	require.ErrorIs(t, err, kv.ErrNotFound)
}
