package server

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/arrivals"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// one is a single broker with its client.
type one struct {
	*testing.T
	broker *Broker
	client *caller.Client
}

func startOne(t *testing.T) *one {
	t.Helper()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d\nmaxMessageSize=1000", freePorts(t, 1)))
	c.brokers[0].waitMaster(t)
	return &one{t, c.brokers[0], c.client()}
}

// ask sends a request. Its fields are given as alternating names and values.
func (o *one) ask(code remoting.Code, body string, fields ...any) (*remoting.Command, error) {
	request := &remoting.Command{Code: code, Body: []byte(body)}
	for i := 0; i < len(fields); i += 2 {
		request.Set(fields[i].(string), fields[i+1])
	}
	return o.client.Ask(patient(o), o.broker.address, request)
}

// must is like ask, and requires success.
func (o *one) must(code remoting.Code, body string, fields ...any) *remoting.Command {
	o.Helper()
	answer, err := o.ask(code, body, fields...)
	require.NoError(o, err)
	return answer
}

// refused sends a request, and requires that it is refused with a code and a reason.
func (o *one) refused(with remoting.Code, why string, code remoting.Code, body string, fields ...any) {
	o.Helper()
	_, err := o.ask(code, body, fields...)
	var r *caller.RefusedError
	require.ErrorAs(o, err, &r)
	require.Equal(o, with, r.Code, r.Remark)
	require.Contains(o, r.Remark, why)
}

// TestBatchesAndKeys: a batch is stored as consecutive messages, and each can be found by its key
// and by its ID.
func TestBatchesAndKeys(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	batch := (&message.Message{Body: []byte("2"), Properties: "KEYS\x01k2 k3\x02"}).
		AppendToBatch((&message.Message{Body: []byte("1")}).AppendToBatch(nil))
	sent := o.must(remoting.SendBatchMessage, string(batch), "b", "batches", "e", 1, "d", 4)
	require.Len(t, strings.Split(sent.Get("msgId"), ","), 2)
	require.EqualValues(t, 0, sent.Int("queueOffset"))
	require.Equal(t, []string{"1", "2"}, pullAll(t, o.client, o.broker.address, "batches", 2))
	found := o.must(remoting.QueryMessage, "", "topic", "batches", "key", "k3", "maxNum", 5)
	m, _, err := message.Decode(found.Body)
	require.NoError(t, err)
	require.Equal(t, "2", string(m.Body))
	viewed := o.must(remoting.ViewMessageByID, "", "offset", m.Position)
	require.Equal(t, found.Body, viewed.Body)
}

// TestRefusals: unsupported requests are refused, so that clients notice.
func TestRefusals(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.refused(remoting.Illegal, "maxMessageSize is 1000", remoting.SendMessage, strings.Repeat("x", 1001), "topic", "refusals")
	o.refused(remoting.Illegal, "32767 bytes at most",
		remoting.SendMessage, "x", "topic", "refusals", "properties", strings.Repeat("x", 1<<15))
	o.refused(remoting.Illegal, "is no name for a topic", remoting.SendMessage, "x", "topic", "no/topic")
	o.refused(remoting.SystemError, "no queue 99", remoting.SendMessage, "x", "topic", "refusals", "queueId", 99)
	o.refused(remoting.SystemError, "no SQL filters", remoting.PullMessage, "", "topic", "refusals", "expressionType", "SQL92")
	o.refused(remoting.SystemError, "no SQL filters", remoting.CheckClientConfig, `{"subscriptionData":{"expressionType":"SQL92"}}`)
	o.refused(remoting.NotSupported, "does not know the request", 200050, "") // POP
	o.refused(remoting.Illegal, "the body is not", remoting.Heartbeat, "nonsense")
}

// TestOffsets checks the first and last offsets of queues, and the committed offsets of groups.
func TestOffsets(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.SendMessage, "x", "topic", "offsets", "queueId", 0)
	about := []any{"consumerGroup", "g", "topic", "offsets", "queueId", 0}
	o.refused(remoting.QueryNotFound, "", remoting.QueryConsumerOffset, "", append(about, "setZeroIfNotFound", false)...)
	o.must(remoting.UpdateConsumerOffset, "", append(about, "commitOffset", 1)...)
	require.EqualValues(t, 1, o.must(remoting.QueryConsumerOffset, "", about...).Int("offset"))
	require.Eventually(t, func() bool {
		_, err := o.broker.store.Get(t.Context(), []byte("offsets/g/offsets/0"))
		return err == nil
	}, patience, time.Millisecond)
	require.Eventually(t, func() bool {
		return o.must(remoting.GetMaxOffset, "", about...).Int("offset") == 1
	}, patience, time.Millisecond)
	require.EqualValues(t, 0, o.must(remoting.GetMinOffset, "", about...).Int("offset"))
	require.EqualValues(t, 0, o.must(remoting.SearchOffsetByTimestamp, "", append(about, "timestamp", 5)...).Int("offset"))
	require.EqualValues(t, 1, o.must(remoting.SearchOffsetByTimestamp, "",
		append(about, "timestamp", time.Now().Add(time.Hour).UnixMilli())...).Int("offset"))
	o.refused(remoting.PullOffsetMoved, "ends before", remoting.PullMessage, "", append(about, "queueOffset", 7)...)
}

// TestWhatIsGivenBack: a message that is sent back is redelivered later, and becomes a dead letter
// after too many retries.
func TestWhatIsGivenBack(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.SendMessage, "bad", "topic", "back", "queueId", 0)
	var mu sync.Mutex
	var got []message.Message
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	take := func(m message.Message) {
		o.must(remoting.ConsumerSendMessageBack, "", "offset", m.Position, "group", "g", "delayLevel", 1, "maxReconsumeTimes", 1)
		mu.Lock()
		defer mu.Unlock()
		got = append(got, m)
	}
	var consumers sync.WaitGroup
	for _, topic := range []string{"back", "%RETRY%g"} {
		consumers.Go(func() { _ = o.client.Consume(ctx, "g", topic, take) })
	}
	_ = o.client.Consume(ctx, "g", "%DLQ%g", func(m message.Message) {
		require.Equal(t, "bad", string(m.Body))
		cancel()
	})
	consumers.Wait()
	require.Len(t, got, 2)
	require.Equal(t, "back", got[1].Properties.Get(message.RetryTopic))
	require.EqualValues(t, 1, got[1].Reconsumed)
	require.GreaterOrEqual(t, got[1].Stored.Sub(got[0].Stored), time.Second)
}

// TestGroupsAndLocks: members are notified of each other, and only one at a time can lock a queue.
func TestGroupsAndLocks(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	told := make(chan string, 10)
	join := func(name string) *remoting.Conn {
		conn, err := remoting.Dial(t.Context(), o.broker.address,
			func(_ context.Context, _ *remoting.Conn, r *remoting.Command) *remoting.Command {
				told <- name + " of " + r.Get("consumerGroup")
				return nil
			})
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		body := fmt.Sprintf(
			`{"clientID":%q,"consumerDataSet":[{"groupName":"members","subscriptionDataSet":[{"topic":"orders","codeSet":["1"]}]}],"producerDataSet":[]}`,
			name)
		_, err = conn.Call(t.Context(), &remoting.Command{Code: remoting.Heartbeat, Body: []byte(body)})
		require.NoError(t, err)
		return conn
	}
	members := func() string {
		answer, err := o.ask(remoting.GetConsumerListByGroup, "", "consumerGroup", "members")
		if err != nil {
			return err.Error()
		}
		return string(answer.Body)
	}
	lock := func(client string) string {
		var body struct{ LockOKMQSet []lockQueue }
		answer := o.must(remoting.LockBatch, fmt.Sprintf(
			`{"consumerGroup":"members","clientId":%q,"mqSet":[{"topic":"orders","brokerName":"a","queueId":2}]}`, client))
		require.NoError(t, json.Unmarshal(answer.Body, &body))
		return fmt.Sprint(body.LockOKMQSet)
	}
	join("one")
	require.Equal(t, "one of members", receive(t, told))
	two := join("two")
	require.ElementsMatch(t, []string{"one of members", "two of members"}, []string{receive(t, told), receive(t, told)})
	require.JSONEq(t, `{"consumerIdList":["one","two"]}`, members())
	require.Equal(t, "[{orders a 2}]", lock("one"))
	require.Equal(t, "[{orders a 2}]", lock("one"))
	require.Equal(t, "[]", lock("two"))
	o.must(remoting.UnlockBatch, `{"consumerGroup":"members","clientId":"one","mqSet":[{"topic":"orders","queueId":2}]}`)
	require.Equal(t, "[{orders a 2}]", lock("two"))
	two.Close()
	require.Equal(t, "one of members", receive(t, told))
	require.JSONEq(t, `{"consumerIdList":["one"]}`, members())
}

// TestOffsetsSurviveATrim: a queue whose messages are all removed continues at its next offset.
func TestOffsetsSurviveATrim(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	c.brokers[0].waitMaster(t)
	_, err := c.brokers[0].store.Put(t.Context(), []byte("queues/orders/0"), []byte("41"))
	require.NoError(t, err)
	_, err = c.brokers[0].store.Txn(t.Context(), kv.Do(kv.Put([]byte("offsets/g/orders/0"), []byte("41"))))
	require.NoError(t, err)
	c.stop(0, 1)
	c.start(0, 1)
	c.brokers[0].waitMaster(t)
	small := c.client()
	request := (&remoting.Command{Code: remoting.SendMessage, Body: []byte("x")}).Set("topic", "orders").Set("queueId", 0)
	answer, err := small.Ask(t.Context(), c.brokers[0].address, request)
	require.NoError(t, err)
	require.EqualValues(t, 41, answer.Int("queueOffset"))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	err = small.Consume(ctx, "g", "orders", func(m message.Message) {
		require.EqualValues(t, 41, m.Offset)
		cancel()
	})
	require.NoError(t, err)
}

// TestSendsOfAConnectionKeepTheirOrder: one-way sends wait for nothing, and ask for different
// acknowledgements.
func TestSendsOfAConnectionKeepTheirOrder(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	conn, err := remoting.Dial(t.Context(), o.broker.address, nil)
	require.NoError(t, err)
	defer conn.Close()
	var want []string
	for i := range 500 {
		want = append(want, fmt.Sprint(i))
		properties := message.Properties("").With(message.Wait, fmt.Sprint(i%3 == 0))
		require.NoError(t, conn.Tell((&remoting.Command{Code: remoting.SendMessage, Body: []byte(want[i])}).
			Set("topic", "orders").Set("properties", properties)))
	}
	require.Equal(t, want, pullAll(t, o.client, o.broker.address, "orders", len(want)))
}

func TestABatchHasTheStrongestAcknowledgementOfItsMessages(t *testing.T) {
	t.Parallel()
	ascending := []node.Ack{node.AckLeader, node.AckQuorum, node.AckAll}
	for i, a := range ascending {
		for j, b := range ascending {
			require.Equal(t, ascending[max(i, j)], ackOf([]*arrivals.Arrival{{Ack: a}, {Ack: b}}))
		}
	}
}
