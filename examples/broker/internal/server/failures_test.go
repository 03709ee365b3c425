package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestAnEarlierMasterTakesNothingBack: a master that was paused during its takeover resumes after
// the next master has taken over. Consumer offsets are still saved.
func TestAnEarlierMasterTakesNothingBack(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	late := newMaster(o.broker, m.term-1).takeOver(t.Context())
	o.must(remoting.UpdateConsumerOffset, "", "consumerGroup", "g", "topic", "%RETRY%g", "commitOffset", 1)
	require.NoError(t, m.progress.save(t.Context()))
	require.ErrorIs(t, late, errReplaced)
}

// TestAPullOfWhatWasRemoved: a consumer comes back after all messages of its queue were removed.
func TestAPullOfWhatWasRemoved(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	o.broker.master.Load().tail(topics.Queue{Topic: "orders"}).indexed.Store(41)
	answer, err := o.ask(remoting.PullMessage, "", "topic", "orders", "queueOffset", 7)
	require.ErrorContains(t, err, "no message came")
	require.EqualValues(t, 41, answer.Int("nextBeginOffset"))
}

// TestAMasterThatIsCutOffMovesNoConsumer: it can't know that a queue ends where its own copy does.
func TestAMasterThatIsCutOffMovesNoConsumer(t *testing.T) {
	t.Parallel()
	c := three(t)
	c.master()
	c.stop(1, 3)
	b := c.brokers[0]
	require.Eventually(t, func() bool { return !b.messages.Role().Ready && b.master.Load() == nil }, patience, 5*time.Millisecond)
	b.master.Store(newMaster(b, 1)) // as after a pause, before it has noticed anything
	o := &one{t, b, c.client()}
	answer, err := o.ask(remoting.PullMessage, "", "topic", "%RETRY%g", "queueOffset", 7)
	require.ErrorContains(t, err, "no message came")
	require.EqualValues(t, 7, answer.Int("nextBeginOffset"))
}

// TestAMasterWhoseStoreFailsIsReplaced: its log is healthy.
func TestAMasterWhoseStoreFailsIsReplaced(t *testing.T) {
	t.Parallel()
	c := three(t)
	first := c.brokers[c.master()]
	require.Error(t, first.store.Group().Fail(errors.New("a damaged table")))
	require.Eventually(t, func() bool { return first.master.Load() == nil }, patience, 5*time.Millisecond)
	require.NotSame(t, first, c.brokers[c.master()])
	mustSend(t, c.client(), "orders", "x")
}

// TestLargeDelayedMessages: more is due at once than fits into a batch of the log.
func TestLargeDelayedMessages(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	b := c.brokers[c.master()]
	o, m := &one{t, b, c.client()}, b.master.Load()
	// They wait where no loop delivers them, so that all are due together.
	const number = 18
	waiting, properties := topics.Queue{Topic: "waiting"}, message.Properties("").With(message.RealTopic, "orders")
	for range number {
		o.must(remoting.SendMessage, strings.Repeat("x", 1<<20), "topic", waiting.Topic, "properties", properties)
	}
	require.NoError(t, b.index.WaitMessage(t.Context(), waiting, number-1))
	last, err := b.index.At(waiting, number-1)
	require.NoError(t, err)
	sleep.For(t.Context(), time.Until(last.Time.Add(delays[0])))
	for delivered := int64(0); delivered < number; delivered, _ = m.progress.get(t.Context(), "delivered") {
		if err := m.deliverDue(t.Context(), waiting, "delivered"); err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded, "a slow disk")
		}
	}
	require.NoError(t, b.index.WaitMessage(t.Context(), topics.Queue{Topic: "orders"}, number-1))
}

// TestWhatIsNotTakenBackGetsNoAnswer: the Go client would take a refusal for a success.
func TestWhatIsNotTakenBackGetsNoAnswer(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	request := (&remoting.Command{Code: remoting.ConsumerSendMessageBack}).Set("offset", 7).Set("group", "g")
	require.Nil(t, o.broker.handle(t.Context(), &remoting.Conn{}, request))
}

// TestANewGroupMissesNothingOfANewQueue: consumers hear of a queue up to 30 s after its producers.
func TestANewGroupMissesNothingOfANewQueue(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.SendMessage, "x", "topic", "orders", "queueId", 0, "defaultTopicQueueNums", 2)
	require.NoError(t, o.broker.index.WaitMessage(t.Context(), topics.Queue{Topic: "orders"}, 0))
	for queue := range 2 {
		require.Equal(t, "0",
			o.must(remoting.QueryConsumerOffset, "", "consumerGroup", "g", "topic", "orders", "queueId", queue).Get("offset"))
	}
}

// TestANewGroupKeepsWhereItBegan: the group starts at the end of the queue, and dies with the
// master before it has committed an offset.
func TestANewGroupKeepsWhereItBegan(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.SendMessage, "old", "topic", "orders")
	query := []any{"consumerGroup", "g", "topic", "orders", "setZeroIfNotFound", "false"}
	answer, _ := o.ask(remoting.QueryConsumerOffset, "", query...)
	require.Equal(t, remoting.QueryNotFound, answer.Code)
	_, err := o.ask(remoting.PullMessage, "", "consumerGroup", "g", "topic", "orders", "queueOffset", 1)
	require.ErrorContains(t, err, "no message came")

	saved, err := savedNumber(t.Context(), o.broker.store, offsetKey("g", topics.Queue{Topic: "orders"}), kv.Linearizable)
	require.NoError(t, err)
	require.EqualValues(t, 1, saved)
	o.must(remoting.SendMessage, "new", "topic", "orders")
	o.must(remoting.PullMessage, "", "consumerGroup", "g", "topic", "orders", "queueOffset", 0)
	require.Equal(t, "1", o.must(remoting.QueryConsumerOffset, "", query...).Get("offset"), "later pulls commit nothing unasked")
}

// TestAFirstPullLeavesACommittedOffset: it was committed while the store said that there is none.
func TestAFirstPullLeavesACommittedOffset(t *testing.T) {
	t.Parallel()
	m := startOne(t).broker.master.Load()
	for _, saved := range []bool{false, true} {
		key := offsetKey(fmt.Sprint(saved), topics.Queue{Topic: "orders"})
		require.NoError(t, m.expectStart(t.Context(), fmt.Sprint(saved), key))
		m.progress.set(key, 3)
		if saved {
			require.NoError(t, m.progress.save(t.Context()))
		}
		require.NoError(t, m.saveStart(t.Context(), key, 9))
		offset, err := savedNumber(t.Context(), m.store, key, kv.Linearizable)
		require.NoError(t, err)
		require.EqualValues(t, 3, offset)
	}
}

// withSlave starts a master in a role and its slave, and waits until the slave copies it.
func withSlave(t *testing.T, role string) (*cluster, *one) {
	port := freePorts(t, 2)
	c := startCluster(t,
		fmt.Sprintf("brokerName=a\nbrokerRole=%s\nhaListenPort=%d", role, port),
		fmt.Sprintf("brokerName=a\nbrokerRole=SLAVE\nbrokerId=1\nhaListenPort=%d", port+1))
	require.Eventually(t, func() bool { return c.brokers[1].messages.Committed() > 0 }, patience, 5*time.Millisecond)
	return c, &one{t, c.brokers[0], c.client()}
}

// TestASyncMasterNeedsASlave: no send succeeds without one. Once the master knows that the slave is
// gone, it stores nothing more.
func TestASyncMasterNeedsASlave(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "SYNC_MASTER")
	sent := func() bool {
		_, err := o.ask(remoting.SendMessage, "both", "topic", "orders")
		return err == nil
	}
	require.Eventually(t, sent, patience, 5*time.Millisecond)
	c.stop(1, 2)
	answer, err := o.ask(remoting.SendMessage, "master", "topic", "orders")
	require.ErrorContains(t, err, "no slave")
	require.Contains(t, []remoting.Code{remoting.SystemError, remoting.NotAvailable}, answer.Code, "clients repeat these")

	require.Eventually(t, o.broker.master.Load().slaves.missing, patience, 5*time.Millisecond)
	before := o.broker.messages.Ledger().Last()
	_, err = o.ask(remoting.SendMessage, "nobody", "topic", "orders")
	require.ErrorContains(t, err, "answers 14: this master has brokerRole=SYNC_MASTER")
	appended := askDLedger(t, o.client, o.broker.address, remoting.DLedgerAppend, `{"body":"aGVsbG8="}`)
	require.Equal(t, dledgerBusy, appended.Code)
	require.Equal(t, before, o.broker.messages.Ledger().Last())

	c.start(1, 2)
	require.Eventually(t, sent, patience, 5*time.Millisecond)
}

func TestASyncMasterDoesNotBlameItsSlavesForItsOwnPause(t *testing.T) {
	t.Parallel()
	var slaves slaveTracker
	var skipped []int
	for _, millis := range []int{1000, 1050, 3550, 3600, 3800, 5000, 6000} {
		if slaves.justResumed(raft.Monotonic(0).Add(time.Duration(millis) * time.Millisecond)) {
			skipped = append(skipped, millis)
		}
	}
	require.Equal(t, []int{3550, 3600, 5000}, skipped)
}

// TestAPromotedSlaveGivesNoOffsetTwice: a consumer that got more from the lost master than the
// slave did skips none of the new messages.
func TestAPromotedSlaveGivesNoOffsetTwice(t *testing.T) {
	t.Parallel()
	c, o := withSlave(t, "ASYNC_MASTER")
	o.must(remoting.SendMessage, "copied", "topic", "orders")
	pullAll(t, o.client, c.brokers[1].address, "orders", 1)
	c.stop(1, 2)
	consumed := o.must(remoting.SendMessage, "lost", "topic", "orders").Int("queueOffset") + 1
	c.stop(0, 1)
	require.NoError(t, datadir.Promote(t.Context(), c.configs[1], logger()))
	c.start(1, 2)
	o.broker = c.brokers[c.master()]
	o.must(remoting.SendMessage, "first", "topic", "orders")
	o.must(remoting.SendMessage, "second", "topic", "orders")
	pullAll(t, o.client, o.broker.address, "orders", 3)
	m, _, err := message.Decode(o.must(remoting.PullMessage, "", "topic", "orders", "queueOffset", consumed).Body)
	require.NoError(t, err)
	require.Equal(t, "first", string(m.Body))
	require.Equal(t, [][]any{{"orders", 1, int64(3)}}, o.broker.tables(t.Context())[1].Rows, "the page counts messages, not offsets")
}

// TestASlaveAsksEveryNameServer: the first one is down.
func TestASlaveAsksEveryNameServer(t *testing.T) {
	t.Parallel()
	c, _ := withSlave(t, "ASYNC_MASTER")
	slave := &Broker{config: c.configs[1], self: c.brokers[1].self, replication: c.brokers[1].replication}
	slave.messages = c.brokers[1].messages
	slave.config.NameServers = []string{fmt.Sprint("127.0.0.1:", freePorts(t, 1)), c.names.Addr()}
	require.Eventually(t, func() bool { return slave.askMaster(t.Context()) == nil }, patience, 20*time.Millisecond)
}

// TestAnIdleSyncMasterTakesSends: it has been idle for longer than a group takes to go quiet.
func TestAnIdleSyncMasterTakesSends(t *testing.T) {
	t.Parallel()
	_, o := withSlave(t, "SYNC_MASTER")
	sent := func() bool {
		_, err := o.ask(remoting.SendMessage, "x", "topic", "orders")
		return err == nil
	}
	require.Eventually(t, sent, patience, 5*time.Millisecond)
	const quietAfter = 10 * time.Second // the default of node.Options.QuietAfter
	sleep.For(t.Context(), quietAfter+2*slaveTimeout)
	require.Eventually(t, sent, patience, 5*time.Millisecond)
}

// TestAFirstPullDelaysNoClose: the pull waits for a store without a quorum, and its client stays.
func TestAFirstPullDelaysNoClose(t *testing.T) {
	t.Parallel()
	c := three(t)
	b, key := c.brokers[0], offsetKey("g", topics.Queue{Topic: "%RETRY%g"})
	c.master()
	require.Eventually(t, func() bool {
		_, err := b.store.Put(t.Context(), startKey(key), nil)
		return err == nil
	}, patience, 5*time.Millisecond)
	c.stop(1, 3)
	require.Eventually(t, func() bool { return !b.messages.Role().Ready && b.master.Load() == nil }, patience, 5*time.Millisecond)
	m := newMaster(b, 1)
	m.progress.set(key, 0) // Close tries to save it
	b.master.Store(m)      // as before it has noticed that the others are gone
	conn, err := remoting.Dial(t.Context(), b.address, nil)
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.Tell((&remoting.Command{Code: remoting.PullMessage}).Set("consumerGroup", "g").Set("topic", "%RETRY%g")))
	// Requests are read in order, so the pull has begun when this one is answered.
	_, err = conn.Call(t.Context(), &remoting.Command{Code: remoting.GetBrokerConfig})
	require.NoError(t, err)

	closed := make(chan error, 1)
	c.brokers[0] = nil
	go func() { closed <- b.Close() }()
	select {
	case err := <-closed:
		require.NoError(t, err)
	case <-time.After(20 * time.Second):
		require.Fail(t, "Close waits for the pull")
	}
}

// TestADueMessageIsStoredOnceWhileTheSlaveLags: the master has it in its queue, where consumers see
// it. It counts as delivered when the slave has it, too.
func TestADueMessageIsStoredOnceWhileTheSlaveLags(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	waiting, properties := topics.Queue{Topic: "waiting"}, message.Properties("").With(message.RealTopic, "orders")
	o.must(remoting.SendMessage, "x", "topic", waiting.Topic, "properties", properties)
	require.NoError(t, o.broker.index.WaitMessage(t.Context(), waiting, 0))

	m := newMaster(o.broker, o.broker.master.Load().term)
	m.slaves.needed = true
	slaveHas := func(entry node.Index) {
		m.slaves.recordLogProgress(node.Status{Commit: math.MaxInt64, Peers: []raft.PeerStatus{{Match: entry}}})
	}
	slaveHas(0)
	var loops sync.WaitGroup
	t.Cleanup(loops.Wait)
	loops.Go(func() { m.write(t.Context()) })
	delivered := make(chan error, 1)
	loops.Go(func() { delivered <- m.deliverDue(t.Context(), waiting, "delivered") })
	require.NoError(t, o.broker.index.WaitMessage(t.Context(), topics.Queue{Topic: "orders"}, 0))
	// The next message is answered after the due one has waited for the slave in vain.
	require.NoError(t, m.append(t.Context(), node.AckLeader, &message.Message{Topic: "other"}))
	_, err := m.progress.get(t.Context(), "delivered")
	require.ErrorIs(t, err, kv.ErrNotFound)

	slaveHas(math.MaxInt64)
	require.NoError(t, receive(t, delivered), "after an error it is stored again")
}

func TestABrokerWithADamagedLogNeitherStartsNorIsPromoted(t *testing.T) {
	t.Parallel()
	c := config.Config{Dir: t.TempDir(), Role: config.Slave, ID: 1, Host: "127.0.0.1", Bind: "127.0.0.1"}
	log := slog.New(slog.DiscardHandler)
	store, err := openStore(storeOptions(c, c.Host, log))
	require.NoError(t, err)
	require.NoError(t, store.Close())
	require.NoError(t, os.RemoveAll(c.Dir+"/groups/0000000000000002"))

	var damage *ledger.CorruptionError
	_, err = openBroker(c, log)
	require.ErrorAs(t, err, &damage)
	require.ErrorIs(t, datadir.Promote(t.Context(), c, log), node.ErrDamageNotAccepted)
	require.Empty(t, datadir.PromotedID(c.Dir))
}

func TestAQueueIsStillNewIfAFailoverLostItsFirstOffsets(t *testing.T) {
	t.Parallel()
	c := startCluster(t, fmt.Sprintf("brokerName=a\nhaListenPort=%d", freePorts(t, 1)))
	o := &one{t, c.brokers[c.master()], c.client()}
	o.must(remoting.CreateTopic, "", "topic", "orders")
	// The store has the queue's end, but the log has not committed the three messages.
	_, err := o.broker.store.Put(t.Context(), []byte(queueKeys+"orders/0"), []byte("3"))
	require.NoError(t, err)
	for _, group := range []string{"first", "second"} {
		c.stop(0, 1)
		c.start(0, 1)
		o.broker = c.brokers[c.master()]
		o.sendKeyed("orders", "x")
		require.Equal(t, "3", o.must(remoting.QueryConsumerOffset, "", ofOrders(group)...).Get("offset"))
	}
}
