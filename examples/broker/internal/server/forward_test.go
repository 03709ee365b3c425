package server

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

// deposed starts three brokers and transfers the mastership. It returns the old master and the new one.
func deposed(t *testing.T, settings string) (c *cluster, old, next *Broker) {
	port := freePorts(t, 3)
	var files []string
	for i := range 3 {
		files = append(files, fmt.Sprintf("brokerName=a\nenableDLegerCommitLog=true\ndLegerSelfId=n%d\n"+
			"dLegerPeers=n0-127.0.0.1:%d;n1-127.0.0.1:%d;n2-127.0.0.1:%d", i, port, port+1, port+2)+settings)
	}
	c = startCluster(t, files...)
	i := c.master()
	old, next = c.brokers[i], c.brokers[(i+1)%3]
	mustSend(t, c.as(t, "operator").client, "orders", "first")
	require.Eventually(t, func() bool { return old.messages.Transfer(t.Context(), next.self) == nil },
		patience, 5*time.Millisecond)
	next.waitMaster(t)
	require.Eventually(t, func() bool {
		address, _ := old.masterAddressIn(t.Context(), old.messages.Role().Term)
		return address == next.address && old.master.Load() == nil
	}, patience, 5*time.Millisecond)
	return c, old, next
}

func dial(t *testing.T, b *Broker) *remoting.Conn {
	conn, err := remoting.Dial(t.Context(), b.address, nil)
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	return conn
}

func sendTo(topic, body string) *remoting.Command {
	return (&remoting.Command{Code: remoting.SendMessage, Body: []byte(body)}).Set("topic", topic)
}

func call(t *testing.T, conn *remoting.Conn, request *remoting.Command) *remoting.Command {
	t.Helper()
	answer, err := conn.Call(patient(t), request)
	require.NoError(t, err)
	return answer
}

func TestAnOldMasterForwards(t *testing.T) {
	t.Parallel()
	c, old, next := deposed(t, "")
	stale := &one{t, old, c.client()}
	(&one{t, next, c.client()}).must(remoting.CreateTopic, "", "topic", "ordered")

	// One-way sends keep their order and their born host.
	conn := dial(t, old)
	const number = 100
	for i := range number {
		require.NoError(t, conn.Tell(sendTo("ordered", strconv.Itoa(i))))
	}
	for i := range int64(number) {
		stored := stale.storedAt("ordered", i)
		require.Equal(t, fmt.Sprint(i), string(stored.Body))
		require.Equal(t, conn.Local().String(), stored.BornHost.String())
	}

	batch := (&message.Message{Body: []byte("2")}).AppendToBatch((&message.Message{Body: []byte("1")}).AppendToBatch(nil))
	stale.must(remoting.SendBatchMessage, string(batch), "b", "batches")
	require.Equal(t, "2", string(stale.storedAt("batches", 1).Body))
	stale.must(remoting.SendMessage, "delayed", "topic", "later", "properties", property(message.DelayLevel, "1"))

	end := stale.must(remoting.SendMessage, "plain", "topic", "orders").Int("queueOffset") + 1
	id := stale.sendPending("half", halfProperties("t1"))
	stale.must(endTransaction, "", decision(id, "t1", transactionCommit)...)
	half := stale.storedAt("orders", end)
	require.Equal(t, "half", string(half.Body))

	stale.must(remoting.ConsumerSendMessageBack, "", "group", "g", "offset", half.Position, "delayLevel", -1)
	require.Equal(t, "half", string(stale.storedAt(dlqPrefix+"g", 0).Body))

	require.Equal(t, "0", stale.must(remoting.QueryConsumerOffset, "", ofOrders("g")...).Get("offset"))
	stale.commitOrders("g", 1)
	require.Equal(t, "1", (&one{t, next, c.client()}).must(remoting.QueryConsumerOffset, "", ofOrders("g")...).Get("offset"))
	locked := stale.must(remoting.LockBatch, `{"consumerGroup":"g","clientId":"c","mqSet":[{"topic":"orders"}]}`)
	require.Contains(t, string(locked.Body), "orders")

	asker := stale.dialRequester(remoting.Success)
	asker.request(t, "orders", "asker")
	_, err := stale.replyTo("asker")
	require.NoError(t, err)
	require.Equal(t, "pong", string(receive(t, asker.replies).Body))
	require.Equal(t, "delayed", string(stale.storedAt("later", 0).Body))

	// A forwarded request goes no further.
	second := dial(t, old)
	call(t, second, (&remoting.Command{Code: relayFor}).Set("client", "127.0.0.1:1"))
	require.Contains(t, call(t, second, sendTo("orders", "x")).Remark, errSecondHop.Error())

	// Locks count against the client's host.
	const lock = `{"consumerGroup":"h","clientId":"c","mqSet":[{"topic":"orders"}]}`
	next.master.Load().locks.asked.add("127.0.0.8", maxHostLocks, time.Now())
	for _, with := range []struct {
		client string
		want   remoting.Code
	}{{"127.0.0.8:1", remoting.SystemBusy}, {"127.0.0.9:1", remoting.Success}} {
		relayed := dial(t, next)
		call(t, relayed, (&remoting.Command{Code: relayFor}).Set("client", with.client))
		require.Equal(t, with.want, call(t, relayed, &remoting.Command{Code: remoting.LockBatch, Body: []byte(lock)}).Code)
	}

	// A master that takes a request and disconnects may have stored it.
	silent, err := remoting.Listen("127.0.0.1:0", remoting.Service{
		Handle: func(_ context.Context, from *remoting.Conn, c *remoting.Command) *remoting.Command {
			if c.Code != relayFor {
				from.Close()
			}
			return done()
		},
	}, logger())
	require.NoError(t, err)
	defer silent.Close()
	claim := func(ops ...kv.Op) {
		name := masterName(old.messages.Role().Term)
		_, err := old.store.Txn(t.Context(), kv.Do(append(ops, kv.Put([]byte(masterKey), []byte(name)))...))
		require.NoError(t, err)
		_, err = old.store.Get(t.Context(), []byte(masterKey))
		require.NoError(t, err)
	}
	claim(kv.Put([]byte(masterAddressKey), []byte(masterName(old.messages.Role().Term)+" "+silent.Addr().String())))
	stale.refused(remoting.SystemError, "did not respond", remoting.SendMessage, "x", "topic", "orders")

	claim() // as a released master does
	stale.refused(remoting.NotAvailable, errOlderMaster.Error(), remoting.SendMessage, "x", "topic", "orders")

	stale.client.Close()
	conn.Close()
	asker.Close()
	require.Eventually(t, func() bool { return old.forwarding.connections.Load() == 0 }, patience, 5*time.Millisecond)
}

func TestAForwardedSendHasItsSendersRights(t *testing.T) {
	t.Parallel()
	lines, _ := aclSettings(t)
	accounts, _ := writeSetting(t, "rocketmq.acl.plain.file", testAccounts+"globalWhiteRemoteAddresses: [127.0.0.9]\n")
	c, old, next := deposed(t, lines+accounts)
	billing := &one{t, old, c.as(t, "billing").client}
	billing.must(remoting.SendMessage, "x", "topic", "orders")
	billing.refused(remoting.NoPermission, "PUB", remoting.SendMessage, "x", "topic", "salaries")

	// The master checks too. It believes an address only from an admin, whose own rights do not pass on.
	for _, with := range []struct {
		account, client string
		want            remoting.Code
	}{
		{"operator", "127.0.0.9:1", remoting.Success},
		{"operator", "127.0.0.8:1", remoting.NoPermission},
		{"billing", "127.0.0.9:1", remoting.NoPermission},
	} {
		conn := dial(t, next)
		hello := (&remoting.Command{Code: relayFor}).Set("client", with.client)
		acl.NewCredentials(with.account, with.account+"-secret").Sign(hello)
		require.Equal(t, remoting.Success, call(t, conn, hello).Code)
		require.Equal(t, with.want, call(t, conn, sendTo("salaries", "x")).Code, "%v", with)
		require.Equal(t, remoting.Illegal, call(t, conn, hello).Code)
	}
}

func TestASlaveKeepsOffsetsWhileItsMasterIsDown(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	for range 3 {
		o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0)
	}
	offset := func(group string) string {
		answer, _ := o.ask(remoting.QueryConsumerOffset, "", ofOrders(group)...)
		return answer.Get("offset")
	}
	await := func(group, want string) {
		t.Helper()
		require.Eventually(t, func() bool { return offset(group) == want }, patience, 5*time.Millisecond)
	}
	o.commitOrders("old", 1)
	o.commitOrders("overtaken", 1)
	o.broker = c.brokers[1]
	await("old", "1")
	await("overtaken", "1")
	pullAll(t, o.client, o.broker.address, "orders", 3)
	require.Eventually(t, o.broker.hasJoined, patience, 5*time.Millisecond)
	c.stop(0, 1)

	require.Equal(t, "0", offset("new"))
	groups := []string{"new", "old", "overtaken"}
	for _, group := range groups {
		o.commitOrders(group, 2)
	}
	c.stop(1, 2)
	c.start(1, 2)
	o.broker = c.brokers[1]
	o.awaitTopic("orders")
	for _, group := range groups {
		require.Equal(t, "2", offset(group), group)
	}

	// The master returns first, and a consumer moves on there.
	c.stop(1, 2)
	c.start(0, 1)
	o.broker = c.brokers[c.master()]
	o.commitOrders("overtaken", 3)
	require.NoError(t, o.broker.master.Load().progress.save(t.Context()))
	c.start(1, 2)
	require.Eventually(t, func() bool { return len(c.brokers[1].standby.All()) == 0 }, patience, 5*time.Millisecond)
	var got []string
	for _, group := range groups {
		got = append(got, offset(group))
	}
	require.Equal(t, []string{"2", "2", "3"}, got)
}

func TestANewGroupGetsNoMessagesUntilItsStartIsSaved(t *testing.T) {
	t.Parallel()
	c, old, _ := deposed(t, "")
	stale := &one{t, old, c.client()}
	stale.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0)
	stale.storedAt("orders", 0)
	stale.must(remoting.QueryConsumerOffset, "", ofOrders("new")...)
	for i, b := range c.brokers {
		if b != old {
			c.stop(i, i+1)
		}
	}
	// The stopping master may have handed over to it.
	require.Eventually(t, func() bool { return old.messages.Role().Leader != old.self && old.master.Load() == nil },
		patience, 5*time.Millisecond)
	stale.refused(remoting.NotAvailable, "can't be saved", remoting.PullMessage, "", ofOrders("new", "queueOffset", 0)...)
	stale.must(remoting.PullMessage, "", ofOrders("other", "queueOffset", 0)...)
}

func TestASlaveRewindsAGroupThatWasNewToTheMaster(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	for range 3 {
		o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0)
	}
	pullAll(t, o.client, c.brokers[1].address, "orders", 3)
	require.Eventually(t, c.brokers[1].hasJoined, patience, 5*time.Millisecond)
	c.stop(0, 1)
	o.broker = c.brokers[1]
	groups := []string{"asked", "pulled"}
	for _, group := range groups {
		o.commitOrders(group, 1)
	}
	c.stop(1, 2)

	c.start(0, 1)
	o.broker = c.brokers[c.master()]
	for _, group := range groups {
		o.connectConsumer(group, "c", `"CLUSTERING"`)
		require.Empty(t, o.offsetInOrders(group))
	}
	o.pullOrders("pulled", 3)
	c.start(1, 2)
	require.Eventually(t, func() bool { return len(c.brokers[1].standby.All()) == 0 }, patience, 5*time.Millisecond)
	for _, group := range groups {
		require.Equal(t, fmt.Sprint(remoting.PullOffsetMoved, " 1"), o.pullOrders(group, 3), group)
	}
}

func TestAConsumerLeavesAPausedMaster(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0)
	listen := func(handle remoting.Handler) string {
		s, err := remoting.Listen("127.0.0.1:0", remoting.Service{Handle: handle}, logger())
		require.NoError(t, err)
		t.Cleanup(func() { s.Close() })
		return s.Addr().String()
	}
	var replaced atomic.Bool
	paused := listen(func(ctx context.Context, _ *remoting.Conn, _ *remoting.Command) *remoting.Command {
		replaced.Store(true)
		<-ctx.Done()
		return nil
	})
	consumer := caller.New(listen(func(context.Context, *remoting.Conn, *remoting.Command) *remoting.Command {
		address := paused
		if replaced.Load() {
			address = o.broker.address
		}
		return &remoting.Command{Body: fmt.Appendf(nil, `{"queueDatas":[{"brokerName":"a","readQueueNums":1}],`+
			`"brokerDatas":[{"brokerName":"a","brokerAddrs":{"0":%q}}]}`, address)}
	}))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var got string
	require.NoError(t, consumer.Consume(ctx, "g", "orders", func(m message.Message) {
		got = string(m.Body)
		cancel()
	}))
	require.Equal(t, "x", got)
}
