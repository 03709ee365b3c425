package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// requester is a connection that collects the replies that are pushed to it.
type requester struct {
	*remoting.Conn
	replies chan *remoting.Command
}

// dialRequester connects a requester that answers each push with a code.
func (o *one) dialRequester(answer remoting.Code) requester {
	o.Helper()
	replies := make(chan *remoting.Command, 16)
	conn, err := remoting.Dial(o.Context(), o.broker.address,
		func(_ context.Context, _ *remoting.Conn, push *remoting.Command) *remoting.Command {
			replies <- push
			return remoting.Answer(answer, "")
		})
	require.NoError(o, err)
	o.Cleanup(conn.Close)
	return requester{conn, replies}
}

func (r requester) call(t *testing.T, request *remoting.Command) {
	t.Helper()
	answer, err := r.Call(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, remoting.Success, answer.Code, answer.Remark)
}

func (r requester) request(t *testing.T, topic, client string) {
	t.Helper()
	r.call(t, (&remoting.Command{Code: remoting.SendMessage}).Set("topic", topic).
		Set("properties", property(message.ReplyTo, client).With(clusterProperty, "forged")))
}

const defaultReplyTopic = "DefaultCluster_REPLY_TOPIC"

// replyTo sends a reply, again if a loaded machine has made the push time out.
func (o *one) replyTo(client string) (answer *remoting.Command, err error) {
	for end := time.Now().Add(patience); ; {
		answer, err = o.ask(sendReplyV2, "pong", "a", "repliers", "b", defaultReplyTopic, "h", 7,
			"i", property(message.ReplyTo, client).With("CORRELATION_ID", "1"))
		if err == nil || !strings.Contains(err.Error(), context.DeadlineExceeded.Error()) || time.Now().After(end) {
			return answer, err
		}
	}
}

// A new master is in this state: the requester has reconnected, but has sent no heartbeat.
func TestAReplyReachesARequesterWithoutAHeartbeat(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.awaitRegistered(defaultReplyTopic)
	forwarder, asker := o.dialRequester(remoting.SystemError), o.dialRequester(remoting.Success)
	forwarder.request(t, "orders", "asker")
	asker.request(t, "orders", "asker")
	require.Equal(t, "DefaultCluster", o.storedAt("orders", 0).Properties.Get(clusterProperty))

	_, err := o.replyTo("asker")
	require.NoError(t, err)
	push := receive(t, asker.replies)
	require.Equal(t, pushReply, push.Code)
	require.Equal(t, "pong", string(push.Body))
	require.Equal(t, "1", message.Properties(push.Get("properties")).Get("CORRELATION_ID"))
	require.EqualValues(t, 7, push.Int("flag"))
	require.Equal(t, "pong", string(o.storedAt(defaultReplyTopic, 0).Body))

	asker.Close()
	require.Eventually(t, func() bool { return len(o.broker.requesters.Conns("asker")) == 1 }, patience, time.Millisecond)
	_, err = o.replyTo("asker")
	require.ErrorContains(t, err, "client asker did not get the reply: it answered 1")
}

func TestAReplyFollowsTheHeartbeat(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d\nautoCreateTopicEnable=false\n"+
		"storeReplyMessageEnable=false", freePorts(t, 1)))
	c.brokers[0].waitMaster(t)
	o := &one{t, c.brokers[0], c.client()}
	o.must(remoting.CreateTopic, "", "topic", "orders")
	other, asker := o.dialRequester(remoting.Success), o.dialRequester(remoting.Success)
	other.request(t, "orders", "asker")
	asker.call(t, &remoting.Command{
		Code: remoting.Heartbeat, Body: []byte(`{"clientID":"asker","producerDataSet":[{"groupName":"p"}]}`),
	})
	_, err := o.replyTo("asker")
	require.NoError(t, err)
	require.NotEmpty(t, asker.replies)
	require.Empty(t, other.replies)
	require.Nil(t, o.broker.master.Load().knownTail(topics.Queue{Topic: defaultReplyTopic}), "nothing is stored")
}

func TestRepliesThatCannotBeDelivered(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.dialRequester(remoting.Success).request(t, retryPrefix+"billing", "gone")
	to := property(message.ReplyTo, "gone")
	o.refused(remoting.SystemError, "not connected", sendReply, "", "topic", defaultReplyTopic, "properties", to)
	o.refused(remoting.Illegal, message.ReplyTo, sendReply, "", "topic", defaultReplyTopic)
	o.refused(remoting.Illegal, "maxMessageSize", sendReply, strings.Repeat("x", 1001),
		"topic", defaultReplyTopic, "properties", to)
	o.refused(remoting.NoPermission, "reserved", sendReply, "", "topic", delayTopic, "properties", to)
}

func TestAReplyReachesOnlyTheAccountThatAsked(t *testing.T) {
	t.Parallel()
	c, _ := startWithAccounts(t)
	o := c.as(t, "operator")
	call := func(r requester, account string, code remoting.Code) {
		command := &remoting.Command{Code: code, Body: []byte(`{"clientID":"c","producerDataSet":[{"groupName":"p"}]}`)}
		command.Set("topic", "orders").Set("properties", property(message.ReplyTo, "c"))
		acl.NewCredentials(account, account+"-secret").Sign(command)
		r.call(t, command)
	}
	other := o.dialRequester(remoting.Success)
	asker := o.dialRequester(remoting.Success)
	call(other, "billing", remoting.Heartbeat)
	call(asker, "operator", remoting.SendMessage)
	call(other, "billing", remoting.SendMessage)
	address := o.storedAt("orders", 0).Properties.Get(message.ReplyTo)
	_, err := o.replyTo(address)
	require.NoError(t, err)
	require.NotEmpty(t, asker.replies)
	_, err = o.replyTo("c")
	require.ErrorContains(t, err, "did not get the reply", "two accounts use the ID")
	require.Empty(t, other.replies)

	c, _ = startWithAccounts(t) // a broker that has not seen the request
	o = c.as(t, "operator")
	other = o.dialRequester(remoting.Success)
	asker = o.dialRequester(remoting.Success)
	call(other, "billing", remoting.Heartbeat)
	_, err = o.replyTo(address)
	require.ErrorContains(t, err, "did not get the reply")
	call(asker, "operator", remoting.Heartbeat)
	_, err = o.replyTo(address)
	require.NoError(t, err)
	require.Empty(t, other.replies)
}
