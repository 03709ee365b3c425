package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// fillOrders stores n messages in the only queue of the topic orders.
func (o *one) fillOrders(n int64) (last *remoting.Command) {
	for range n {
		last = o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0, "defaultTopicQueueNums", 1)
	}
	require.NoError(o, o.broker.index.WaitMessage(o.Context(), topics.Queue{Topic: "orders"}, n-1))
	return last
}

// ofOrders returns the fields that name a group and that queue, followed by more.
func ofOrders(group string, more ...any) []any {
	return append([]any{"consumerGroup", group, "topic", "orders", "queueId", 0}, more...)
}

// pullOrders pulls and commits an offset, and returns the answer's code and next offset.
func (o *one) pullOrders(group string, offset int64) string {
	answer, err := o.ask(remoting.PullMessage, "",
		ofOrders(group, "queueOffset", offset, "commitOffset", offset, "sysFlag", pullCommits, "maxMsgNums", 2)...)
	require.NotNil(o, answer, err)
	return fmt.Sprint(answer.Code, " ", answer.Get("nextBeginOffset"))
}

func (o *one) commitOrders(group string, offset int64) {
	o.must(remoting.UpdateConsumerOffset, "", ofOrders(group, "commitOffset", offset)...)
}

func (o *one) offsetInOrders(group string) string {
	answer, err := o.ask(remoting.QueryConsumerOffset, "", ofOrders(group, "setZeroIfNotFound", false)...)
	require.NotNil(o, answer, err)
	return answer.Get("offset")
}

// connectConsumer connects a consumer of orders, and returns the requests that the broker sends to it.
func (o *one) connectConsumer(group, id, model string) (*remoting.Conn, <-chan *remoting.Command) {
	requests := make(chan *remoting.Command, 16)
	conn, err := remoting.Dial(o.Context(), o.broker.address,
		func(_ context.Context, _ *remoting.Conn, r *remoting.Command) *remoting.Command {
			if r.Code != remoting.NotifyConsumerIDsChanged {
				requests <- r
			}
			return &remoting.Command{Body: []byte(`{"messageQueueTable":{{"queueId":0,"topic":"orders"}:7}}`)}
		})
	require.NoError(o, err)
	o.Cleanup(conn.Close)
	answer, err := conn.Call(o.Context(), &remoting.Command{Code: remoting.Heartbeat, Body: fmt.Appendf(nil,
		`{"clientID":%q,"producerDataSet":[{"groupName":"p"}],"consumerDataSet":[{"groupName":%q,"messageModel":%s,`+
			`"subscriptionDataSet":[{"topic":"orders","subString":"*"}]}]}`, id, group, model)})
	require.NoError(o, err)
	require.Equal(o, remoting.Success, answer.Code, answer.Remark)
	return conn, requests
}

func TestAResetAndGroupSettingsSurviveAFailover(t *testing.T) {
	t.Parallel()
	c := three(t)
	first := c.master()
	o := &one{t, c.brokers[first], c.client()}
	o.fillOrders(6)
	o.commitOrders("g", 6)
	o.must(updateGroup, `{"groupName":"paused","consumeEnable":false}`)
	answer := o.must(resetOffset, "", "group", "g", "topic", "orders", "queueId", 0, "offset", 1)
	require.Equal(t, `{"offsetTable":{{"brokerName":"a","queueId":0,"topic":"orders"}:1}}`, string(answer.Body))
	key := offsetKey("g", topics.Queue{Topic: "orders"})
	saved, err := savedNumber(t.Context(), o.broker.store, key, kv.Linearizable)
	require.NoError(t, err)
	require.EqualValues(t, 1, saved, "it is durable when the operator is told")
	o.commitOrders("g", 6)
	require.Equal(t, "1", o.offsetInOrders("g"))

	c.stop(first, first+1)
	o.broker = c.brokers[c.master()]
	o.refused(remoting.NoPermission, "consumeEnable", remoting.PullMessage, "", ofOrders("paused")...)
	o.commitOrders("g", 6)
	require.Equal(t, "21 1", o.pullOrders("g", 6))
	require.Equal(t, "1", o.offsetInOrders("g"))
	require.Equal(t, "0 3", o.pullOrders("g", 1))
	o.commitOrders("g", 3)
	require.Equal(t, "3", o.offsetInOrders("g"))
	require.NoError(t, o.broker.master.Load().progress.save(t.Context()))
	left, err := o.broker.store.Range(t.Context(), kv.RangeOptions{Prefix: []byte(resetKeys)})
	require.NoError(t, err)
	require.Empty(t, left.Items)
}

func TestResets(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	o.fillOrders(4)
	reset := func(group string, more ...any) []any {
		return append([]any{"group", group, "topic", "orders"}, more...)
	}
	o.refused(groupNotExist, "no subscription group", resetOffset, "", reset("g", "timestamp", 0)...)
	o.commitOrders("g", 1)
	o.refused(remoting.Illegal, "needs a timestamp", resetOffset, "", reset("g")...)
	o.refused(remoting.Illegal, "from 0 to 4", resetOffset, "", reset("g", "queueId", 0, "offset", 5)...)
	o.must(resetOffset, "", reset("g", "timestamp", -1, "isForce", false)...)
	require.Equal(t, "0 3", o.pullOrders("g", 1), "without force it only moves back")
	o.must(resetOffset, "", reset("g", "timestamp", -1, "isForce", true)...)
	require.Equal(t, "21 4", o.pullOrders("g", 3))
	o.must(cloneGroupOffset, "", "srcGroup", "g", "destGroup", "copy")
	require.Equal(t, "21 4", o.pullOrders("copy", 0))

	// A pull that is held at the end learns of a reset at once.
	o.commitOrders("held", 3)
	held := make(chan *remoting.Command)
	go func() {
		answer, _ := o.ask(remoting.PullMessage, "", ofOrders("held", "queueOffset", 4, "commitOffset", 4,
			"sysFlag", pullCommits|pullWaits, "suspendTimeoutMillis", maxPullHold.Milliseconds())...)
		held <- answer
	}()
	require.Eventually(t, func() bool { return o.offsetInOrders("held") == "4" }, patience, time.Millisecond)
	o.must(resetOffset, "", reset("held", "timestamp", 0)...)
	require.Equal(t, "0", receive(t, held).Get("nextBeginOffset"))

	// An older master ignores resets, so a group has moved on by the time a newer one takes over.
	moved, waiting := offsetKey("held", topics.Queue{Topic: "orders"}), offsetKey("g", topics.Queue{Topic: "orders"})
	_, err := m.store.Put(t.Context(), []byte(moved), []byte("4"))
	require.NoError(t, err)
	next := newProgress(m.store, m.progress.master)
	require.NoError(t, next.loadResets(t.Context()))
	require.True(t, next.cursors.Commit(moved, 2))
	require.False(t, next.cursors.Commit(waiting, 2))

	// Broadcasting consumers store their own offsets, so each is told.
	_, a := o.connectConsumer("all", "a", `"BROADCASTING"`)
	_, b := o.connectConsumer("all", "b", `0`)
	answer := o.must(resetOffset, "", reset("all", "timestamp", -1)...)
	for _, told := range []*remoting.Command{receive(t, a), receive(t, b)} {
		require.Equal(t, resetClientOffset, told.Code)
		require.Equal(t, answer.Body, told.Body)
	}
	require.Empty(t, o.offsetInOrders("all"))
}

func TestDeletingAGroup(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	o.fillOrders(2)
	for _, group := range []string{"g", "g2"} {
		o.commitOrders(group, 1)
	}
	require.JSONEq(t, `{"groupList":["g","g2"]}`, string(o.must(getGroupsOfTopic, "", "topic", "orders").Body))
	o.awaitRegistered(retryPrefix + "g")
	o.must(deleteGroup, "", "groupName", "g2")
	require.NoError(t, m.adoptGroups(t.Context()))
	require.Equal(t, []string{"g"}, o.broker.routedGroups())
	require.Equal(t, "1", o.offsetInOrders("g2"))

	o.must(resetOffset, "", "group", "g", "topic", "orders", "timestamp", -1)
	o.must(deleteGroup, "", "groupName", "g", "cleanOffset", true)
	o.must(deleteGroup, "", "groupName", "g", "cleanOffset", true)
	require.Empty(t, o.broker.routedGroups())
	require.Empty(t, o.offsetInOrders("g"))
	require.Equal(t, "1", o.offsetInOrders("g2"))

	// In an older broker's store, the groups are those that have offsets.
	_, err := m.store.Delete(t.Context(), []byte(adoptedKey))
	require.NoError(t, err)
	require.NoError(t, m.adoptGroups(t.Context()))
	require.Equal(t, []string{"g2"}, o.broker.routedGroups())
	require.Equal(t, "0 2", o.pullOrders("g", 0), "the reset went with the offsets")

	_, err = m.store.Put(t.Context(), []byte(masterKey), []byte("a later term"))
	require.NoError(t, err)
	o.refused(remoting.SystemError, "has become master", updateGroup, `{"groupName":"g"}`)
	o.refused(remoting.SystemError, "has become master", deleteGroup, "", "groupName", "g2")
	o.refused(remoting.SystemError, "has become master", resetOffset, "",
		"group", "g2", "topic", "orders", "timestamp", 0)
}

func TestGroupSettingsTakeEffect(t *testing.T) {
	t.Parallel()
	const file = "brokerName=a\nhaListenPort=%d\nautoCreateSubscriptionGroup=false"
	c := startCluster(t, fmt.Sprintf(file, freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	id := o.fillOrders(1).Get("msgId")
	conn, _ := o.connectConsumer("g", "a", `"BROADCASTING"`)
	o.refused(groupNotExist, "updateSubGroup", remoting.PullMessage, "", ofOrders("g")...)
	o.refused(groupNotExist, "updateSubGroup", remoting.UpdateConsumerOffset, "", ofOrders("g", "commitOffset", 1)...)
	o.refused(groupNotExist, "updateSubGroup", getGroup, "", "group", "g")
	require.Equal(t, "0 1", o.pullOrders("TOOLS_CONSUMER", 0))
	o.refused(remoting.Illegal, "brokerId", updateGroupList,
		`{"groupConfigList":[{"groupName":"g"},{"groupName":"h","brokerId":1}]}`)
	require.Empty(t, o.broker.routedGroups())

	o.must(updateGroupList, `{"groupConfigList":[{"groupName":"g","consumeBroadcastEnable":false,"retryMaxTimes":0,`+
		`"retryQueueNums":3,"notifyConsumerIdsChangedEnable":false}]}`)
	require.Contains(t, string(o.must(getGroup, "", "group", "g").Body), `"retryQueueNums":3`)
	require.Equal(t, "0 1", o.pullOrders("g", 0))
	pull := (&remoting.Command{Code: remoting.PullMessage}).Set("consumerGroup", "g").Set("topic", "orders")
	answer, err := conn.Call(t.Context(), pull)
	require.NoError(t, err)
	require.Contains(t, answer.Remark, "consumeBroadcastEnable is false")
	require.False(t, o.broker.groups.notifies("g"))

	back := []any{"group", "g", "offset", o.storedAt("orders", 0).Position, "maxReconsumeTimes"}
	o.must(remoting.ConsumerSendMessageBack, "", append(back, subgroups.DefaultRetries)...)
	require.Equal(t, id, o.storedAt(dlqPrefix+"g", 0).Properties.Get(message.OriginMessageID))
	used := map[int32]bool{}
	for len(used) < 3 {
		queue, err := o.broker.master.Load().retryQueue(t.Context(), subgroups.Group{Name: "g", RetryQueues: 3})
		require.NoError(t, err)
		used[queue] = true
		retry, _ := o.broker.settings.stored(retryPrefix + "g")
		require.Equal(t, 3, retry.Write)
	}
	o.must(updateGroup, `{"groupName":"g"}`)
	retry, _ := o.broker.settings.stored(retryPrefix + "g")
	require.Equal(t, [2]int{3, 1}, [2]int{retry.Read, retry.Write}, "waiting retries stay readable")
}

func TestRequestsForConnectedClients(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	id := o.fillOrders(1).Get("msgId")
	o.refused(consumerNotOnline, "not online", getConsumerConnections, "", "consumerGroup", "g")
	conn, requests := o.connectConsumer("g", "a", `"CLUSTERING"`)
	want := fmt.Sprintf(`[{"clientId":"a","clientAddr":"%s","language":"GO","version":479}]`, conn.Local())
	require.Contains(t, string(o.must(getConsumerConnections, "", "consumerGroup", "g").Body), want)
	require.Contains(t, string(o.must(getProducerConnections, "", "producerGroup", "p").Body), want)

	of := func(more ...any) []any { return append([]any{"consumerGroup", "g", "clientId", "a"}, more...) }
	o.refused(remoting.Illegal, "msgId", consumeDirectly, "", of("msgId", "1F")...)
	o.must(consumeDirectly, "", of("msgId", id)...)
	resent, _, err := message.Decode(receive(t, requests).Body)
	require.NoError(t, err)
	require.Equal(t, "orders", resent.Topic)
	delayed := o.must(remoting.SendMessage, "x", "topic", "orders", "properties", property(message.DelayLevel, "18"))
	o.refused(remoting.NoPermission, "reserved", consumeDirectly, "", of("msgId", delayed.Get("msgId"))...)

	conn.Close()
	require.Eventually(t, func() bool { return o.broker.groups.size("g") == 0 }, patience, time.Millisecond)
	o.refused(remoting.SystemError, "not online", getRunningInfo, "", of()...)
	o.refused(remoting.SystemError, "not exist", getProducerConnections, "", "producerGroup", "p")
}
