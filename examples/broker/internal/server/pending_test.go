package server

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/pending"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func halfProperties(transaction string) message.Properties {
	return property(message.TransactionFirst, "true").With(producerGroupProperty, "shop").
		With(message.UniqueKey, transaction)
}

// sendPending sends to queue 0 of the topic orders until that succeeds, and returns the message's ID.
func (o *one) sendPending(body string, properties message.Properties) (id int64) {
	o.Helper()
	var answer *remoting.Command
	require.Eventually(o, func() bool {
		var err error
		answer, err = o.ask(remoting.SendMessage, body, "topic", "orders", "properties", properties)
		return err == nil
	}, patience, 5*time.Millisecond)
	id, err := strconv.ParseInt(answer.Get("msgId")[16:], 16, 64)
	require.NoError(o, err)
	return id
}

func decision(id int64, transaction string, state int) []any {
	return []any{"producerGroup", "shop", "commitLogOffset", id, "msgId", transaction, "commitOrRollback", state}
}

// awaitNonePending waits until the store has no pending message.
func (o *one) awaitNonePending() {
	o.Helper()
	require.Eventually(o, func() bool { return o.broker.master.Load().pending.Counts().Bytes == 0 }, patience, time.Millisecond)
}

// answerChecks connects a producer that answers each check with the state that the body names.
func (o *one) answerChecks() {
	o.Helper()
	conn, err := remoting.Dial(o.Context(), o.broker.address,
		func(_ context.Context, from *remoting.Conn, check *remoting.Command) *remoting.Command {
			half, _, err := message.Decode(check.Body)
			if check.Code != checkTransaction || err != nil || half.Properties.Get(checkTimesProperty) == "" {
				return nil
			}
			state := map[string]int{"commit": transactionCommit, "rollback": transactionRollback}[string(half.Body)]
			_ = from.Tell((&remoting.Command{Code: endTransaction}).Set("commitOrRollback", state).
				Set("producerGroup", half.Properties.Get(producerGroupProperty)).Set("fromTransactionCheck", true).
				Set("commitLogOffset", check.Get("commitLogOffset")).Set("transactionId", check.Get("transactionId")))
			return nil
		})
	require.NoError(o, err)
	o.Cleanup(conn.Close)
	heartbeat := []byte(`{"clientID":"c","producerDataSet":[{"groupName":"shop"}]}`)
	_, err = conn.Call(o.Context(), &remoting.Command{Code: remoting.Heartbeat, Body: heartbeat})
	require.NoError(o, err)
}

func TestWhenATimerIsDue(t *testing.T) {
	t.Parallel()
	c, now := config.Pending{Timers: true, MaxDelay: time.Hour}, time.UnixMilli(1_000_000).Add(time.Microsecond)
	for properties, want := range map[message.Properties]time.Time{
		property(timerDelaySeconds, "3600"):                            now.Add(time.Hour),
		property(timerDelayMillis, "5"):                                now.Add(5 * time.Millisecond),
		property(timerDeliverAt, "1000001"):                            time.UnixMilli(1_000_001),
		property(timerDelayMillis, "5").With(timerDelaySeconds, "1"):   now.Add(time.Second),
		property(timerDelayMillis, "5").With(message.DelayLevel, "1"):  {},
		property(timerDeliverAt, "1000000"):                            {},
		property(timerDeliverAt, fmt.Sprint(int64(math.MinInt64))):     {},
		property(timerDelaySeconds, fmt.Sprint(int64(-math.MaxInt64))): {},
	} {
		due, err := timerOf(c, properties, now)
		require.NoError(t, err, properties)
		require.Equal(t, want, due, properties)
	}
	for _, name := range []string{timerDelaySeconds, timerDelayMillis, timerDeliverAt, timerCancel} {
		for _, value := range []string{"soon", "4600001", fmt.Sprint(int64(math.MaxInt64))} {
			_, err := timerOf(c, property(name, value), now)
			require.ErrorIs(t, err, errIllegal)
		}
	}
	_, err := timerOf(config.Pending{}, property(timerDelayMillis, "5"), now)
	require.ErrorContains(t, err, "timerWheelEnable=false")
}

func TestWhenATransactionIsFirstChecked(t *testing.T) {
	t.Parallel()
	c, now := config.Pending{Timeout: 6 * time.Second}, time.Now()
	for immunity, want := range map[string]time.Duration{"": 6, "-1": 6, "2": 6, "x": 6, "60": 60} {
		half := &message.Message{Properties: halfProperties("t").With(checkImmunityProperty, immunity)}
		_, due, err := halfOf(c, &remoting.Command{}, half, now)
		require.NoError(t, err)
		require.Equal(t, want*time.Second, due.Sub(now))
	}
	_, _, err := halfOf(config.Pending{RejectTransactions: true}, &remoting.Command{}, &message.Message{}, now)
	require.ErrorIs(t, err, errForbidden)
}

func TestInvalidPendingMessagesAreRefused(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	timer := property(timerDelaySeconds, "5")
	for why, properties := range map[string]message.Properties{
		"needs a producer group": property(message.TransactionFirst, "true"),
		"cannot have a timer":    halfProperties("t") + timer,
		"UNIQ_KEY has at most":   halfProperties(strings.Repeat("t", 256)),
		"timerMaxDelaySec":       property(timerDelaySeconds, "259201"),
		"no room is left":        timer.With("large", strings.Repeat("x", 32690)),
	} {
		o.refused(remoting.Illegal, why, remoting.SendMessage, "x", "topic", "orders", "properties", properties)
	}
	o.refused(remoting.Illegal, "only a half message", remoting.SendMessage, "x", "topic", "orders", "sysFlag", 4)
	for _, properties := range []message.Properties{timer, halfProperties("t")} {
		plain := (&message.Message{}).AppendToBatch(nil)
		batch := (&message.Message{Properties: properties}).AppendToBatch(plain)
		o.refused(remoting.Illegal, "one by one", remoting.SendBatchMessage, string(batch), "b", "orders")
		o.refused(remoting.Illegal, "one by one", remoting.SendBatchMessage, string(plain), "b", "orders", "i", properties)
	}
	id := o.sendPending("x", halfProperties("t"))
	o.refused(remoting.SystemError, "another producer group", endTransaction, "", decision(id, "u", transactionCommit)...)
	o.refused(remoting.SystemError, "unknown", endTransaction, "", decision(id+1, "t", transactionCommit)...)
	o.refused(remoting.Illegal, "commitOrRollback", endTransaction, "", decision(id, "t", 4)...)
	require.Zero(t, o.must(remoting.SendMessage, "x", "topic", "orders").Int("queueOffset"), "nothing was delivered")
}

func TestPendingMessagesSurviveAChangeOfMaster(t *testing.T) {
	t.Parallel()
	c := three(t)
	c.stop(0, 3)
	for i := range c.configs {
		p := &c.configs[i].Pending
		p.Timeout, p.CheckInterval, p.CheckMax = 0, time.Millisecond, 2
	}
	c.start(0, 3)
	first := c.master()
	o := &one{t, c.brokers[first], c.client()}
	for _, body := range []string{"commit", "rollback", "unknown"} {
		o.sendPending(body, halfProperties(body))
	}
	early, late := o.sendPending("commit", halfProperties("early")), o.sendPending("late", halfProperties("late"))
	o.must(endTransaction, "", decision(early, "early", transactionRollback)...)
	due := time.Now().Add(time.Second).UnixMilli()
	o.sendPending("timer", property(timerDeliverAt, fmt.Sprint(due)))

	c.stop(first, first+1)
	c.start(first, first+1)
	o.broker = c.brokers[first] // the producer's route is outdated
	require.Eventually(t, func() bool {
		_, _ = o.ask(endTransaction, "", decision(late, "late", transactionCommit)...)
		_, err := pending.Find(t.Context(), o.broker.store, late)
		return isNotFound(err)
	}, patience, 5*time.Millisecond)
	o.refused(remoting.SystemError, "decided", endTransaction, "", decision(early, "early", transactionCommit)...)
	o.broker = c.brokers[c.master()]
	o.answerChecks()

	aside := o.storedAt(abandonedTopic, 0)
	require.Equal(t, "unknown", string(aside.Body))
	require.Equal(t, "orders", aside.Properties.Get(message.RealTopic))
	o.awaitRegistered(abandonedTopic)
	o.awaitNonePending()
	delivered := map[string]bool{}
	for offset := range o.must(remoting.SendMessage, "end", "topic", "orders").Int("queueOffset") {
		msg := o.storedAt("orders", offset)
		delivered[string(msg.Body)+" "+msg.Properties.Get(message.UniqueKey)] = true
		require.Equal(t, string(msg.Body) != "timer", isHalf(&msg) && msg.SysFlag == transactionCommit)
		require.True(t, string(msg.Body) != "timer" || msg.Stored.UnixMilli() >= due)
	}
	require.Equal(t, map[string]bool{"commit commit": true, "late late": true, "timer ": true}, delivered)
}

func TestPendingMessagesSurviveAPromotion(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "SYNC_MASTER")
	large := strings.Repeat("x", o.broker.config.MaxMessageBytes)
	o.sendPending("timer", property(timerDelaySeconds, "3600"))
	id := o.sendPending(large, halfProperties("t"))
	c.stop(1, 2)
	_, err := o.ask(remoting.SendMessage, "x", "topic", "orders", "properties", halfProperties("alone"))
	require.ErrorContains(t, err, "no slave")
	c.stop(0, 1)

	require.NoError(t, datadir.Promote(t.Context(), c.configs[1], logger()))
	c.start(1, 2)
	o.broker = c.brokers[c.master()]
	o.must(endTransaction, "", decision(id, "t", transactionCommit)...)
	require.True(t, large == string(o.storedAt("orders", promotionOffsets).Body))
	require.Positive(t, o.broker.master.Load().pending.Counts().Timers)
}

func TestADueMessageLeavesTheStoreOnlyWhenTheSlaveHasIt(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	m := newMaster(o.broker, o.broker.master.Load().term)
	m.slaves.needed = true
	m.slaves.recordLogProgress(node.Status{Commit: math.MaxInt64, Peers: []raft.PeerStatus{{Match: 0}}})
	written := make(chan struct{})
	t.Cleanup(func() { <-written })
	go func() {
		defer close(written)
		m.write(t.Context())
	}()
	record, err := (&message.Message{Topic: "orders"}).Append(nil)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	delivered := make(chan error, 1)
	go func() { delivered <- m.deliverPending(ctx, []pending.Message{{Record: record}}) }()
	require.NoError(t, o.broker.index.WaitMessage(t.Context(), topics.Queue{Topic: "orders"}, 0))
	// The next message is answered after the due one has waited for the slave in vain.
	require.NoError(t, m.append(t.Context(), node.AckLeader, &message.Message{Topic: "other"}))
	cancel()
	require.Error(t, receive(t, delivered))
}

func TestAnUndeliverableMessageBlocksNoOther(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders", "readQueueNums", 1, "writeQueueNums", 1)
	m, now := o.broker.master.Load(), time.Now()
	_, err := m.pending.Add(t.Context(), pending.Header{Topic: "orders"}, now, []byte("no record"))
	require.NoError(t, err)
	for _, msg := range []*message.Message{{Topic: "gone"}, {Topic: "orders", Queue: 5, Body: []byte("moved")}} {
		_, err := m.deliverAt(t.Context(), node.AckQuorum, msg, now)
		require.NoError(t, err)
	}
	require.Equal(t, "moved", string(o.storedAt("orders", 0).Body))
	require.Equal(t, "no record", string(o.storedAt(setAsideTopic, 0).Body))
	require.Equal(t, "gone", o.storedAt(setAsideTopic, 1).Properties.Get(message.RealTopic))
}

// Transactions keep the store so busy that a slave may never have its last entry.
func TestASlaveThatTrailsABusyStoreStillConfirmsMessages(t *testing.T) {
	t.Parallel()
	var s servable
	for i := node.Index(1); i < 10; i++ {
		s.advance(100*i, i-1, i)
		require.Equal(t, 100*(i-1), s.log)
	}
	s.advance(2000, 8, 20)
	require.EqualValues(t, 800, s.log, "the store has not moved")
	s.advance(2000, 20, 20)
	require.EqualValues(t, 2000, s.log)
}

func TestAPendingMessageIsDeletedWithItsTopic(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	old := o.sendPending("old", halfProperties("old"))
	for accepted := time.Now(); time.Since(accepted) < time.Millisecond; { // the resolution of a record
		o.must(remoting.GetMaxOffset, "", "topic", "orders")
	}
	o.must(deleteTopic, "", "topic", "orders")
	renewed := o.sendPending("new", halfProperties("new"))
	o.must(endTransaction, "", decision(old, "old", transactionCommit)...)
	o.must(endTransaction, "", decision(renewed, "new", transactionCommit)...)
	require.Equal(t, "new", string(o.storedAt("orders", 0).Body))
}

func TestARetryIsNeitherATransactionNorATimer(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	for i, copied := range []message.Properties{halfProperties("t"), property(timerDelaySeconds, "3600")} {
		o.must(remoting.SendMessage, "x", "topic", "%RETRY%g", "reconsumeTimes", 17,
			"properties", copied.With(message.DelayLevel, "18"))
		require.Equal(t, "x", string(o.storedAt("%DLQ%g", int64(i)).Body))
	}
}
