package watermill_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/delay"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/stream/watermill"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// topic has characters that are escaped in the keys of consumers.
const topic = "in/%@"

// fixture is a client in virtual time, whose group "g" subscribes to topic.
type fixture struct {
	*testing.T
	cluster  *kvtest.Cluster
	db       kv.DB
	messages <-chan *message.Message
}

func run(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		test(&fixture{T: t, cluster: cluster, db: cluster.Client()})
	})
}

func (f *fixture) subscribe(opts stream.WorkOptions) message.Subscriber {
	opts.Logger = quiet
	sub := watermill.NewSubscriber(f.db, "g", opts)
	f.Cleanup(func() { require.NoError(f, sub.Close()) })
	var err error
	f.messages, err = sub.Subscribe(f.Context(), topic)
	require.NoError(f, err)
	return sub
}

func (f *fixture) publish(messages ...*message.Message) {
	require.NoError(f, watermill.NewPublisher(f.db).Publish(topic, messages...))
}

func (f *fixture) next() (msg *message.Message) {
	f.Helper()
	select {
	case msg = <-f.messages:
	case <-time.After(30 * time.Second):
	}
	require.NotNil(f, msg, "no message was delivered")
	return msg
}

func (f *fixture) expect(uuid string) *message.Message {
	f.Helper()
	msg := f.next()
	require.Equal(f, uuid, msg.UUID)
	return msg
}

func plain(uuid string) *message.Message { return message.NewMessage(uuid, nil) }

func with(uuid, name, value string) *message.Message {
	msg := plain(uuid)
	msg.Metadata.Set(name, value)
	return msg
}

func TestOnlyACommittedTransactionPublishes(t *testing.T) {
	run(t, func(f *fixture) {
		var pub message.Publisher
		update := func(result error, messages ...*message.Message) error {
			return kv.Update(f.Context(), f.db, func(tx *kv.Tx) error {
				pub = watermill.NewTxPublisher(tx)
				_ = pub.Publish(topic, messages...) // An ignored error still fails tx.
				return result
			})
		}
		require.Error(f, update(errors.New("no"), plain("rolled back")))
		for _, name := range []string{"_watermill_message_uuid", "@ledgerkv/delay", delay.DelayedUntilKey} {
			require.ErrorContains(f, update(nil, plain("valid"), with("invalid", name, "soon")), name)
		}
		require.NoError(f, update(nil, plain("committed")))
		require.ErrorIs(f, pub.Publish(topic, plain("late")), txn.ErrDone)
		f.subscribe(stream.WorkOptions{})
		f.expect("committed").Ack()
	})
}

func TestAMessageHoldsUpOnlyItsKey(t *testing.T) {
	run(t, func(f *fixture) {
		f.subscribe(stream.WorkOptions{})
		f.publish(with("a1", watermill.Key, "a"), with("a2", watermill.Key, "a"))
		held := f.expect("a1")
		f.publish(with("b", watermill.Key, "b"))
		f.expect("b").Ack()
		held.Ack()
		f.expect("a2").Ack()
	})
}

func TestADelayedMessageIsNotEarly(t *testing.T) {
	run(t, func(f *fixture) {
		f.subscribe(stream.WorkOptions{})
		due := time.Now().Truncate(time.Second).Add(3900 * time.Millisecond)
		later := plain("later")
		delay.Message(later, delay.Until(due))
		f.publish(later, plain("now"))
		f.expect("now").Ack()
		require.Equal(f, later.Metadata, f.expect("later").Metadata)
		require.False(f, time.Now().Before(due))
	})
}

func TestNackRedeliversUpToMaxAttemptsIfSet(t *testing.T) {
	run(t, func(f *fixture) {
		opts := stream.WorkOptions{Backoff: func(int) time.Duration { return 0 }}
		sub := f.subscribe(opts)
		f.publish(plain("retried"))
		for range 12 {
			f.expect("retried").Nack()
		}
		f.expect("retried").Ack()
		require.NoError(f, sub.Close())

		opts.MaxAttempts = 1
		f.subscribe(opts)
		f.publish(plain("dead"), plain("next"))
		f.expect("dead").Nack()
		f.expect("next").Ack()
	})
}

func TestCloseRecordsALateAckAndKeepsTheRest(t *testing.T) {
	run(t, func(f *fixture) {
		f.publish(plain("1"), plain("2"))
		sub := f.subscribe(stream.WorkOptions{})
		first := f.expect("1")
		time.AfterFunc(time.Second, func() { first.Ack() })
		require.NoError(f, sub.Close())
		for range 2 {
			sub = f.subscribe(stream.WorkOptions{})
			f.expect("2")
			require.NoError(f, sub.Close())
		}
		_, err := sub.Subscribe(f.Context(), topic)
		require.ErrorContains(f, err, "closed")
	})
}

func TestStartAtEndMissesNothingAfterSubscribe(t *testing.T) {
	run(t, func(f *fixture) {
		f.publish(plain("before"))
		f.subscribe(stream.WorkOptions{StartAtEnd: true})
		f.publish(plain("after"))
		f.expect("after").Ack()
	})
}

func TestASubscriptionSurvivesACrashOfTheStore(t *testing.T) {
	run(t, func(f *fixture) {
		f.subscribe(stream.WorkOptions{})
		f.publish(plain("1"), plain("2"))
		first := f.expect("1")
		f.cluster.Crash(0)
		first.Nack()
		f.cluster.Restart(0)
		f.expect("1").Ack()
		f.expect("2").Ack()
	})
}

func TestAnAppendedMessageHasAStableUUID(t *testing.T) {
	run(t, func(f *fixture) {
		_, err := f.db.Stream(topic).Append(f.Context(), []byte("body"))
		require.NoError(f, err)
		f.subscribe(stream.WorkOptions{})
		first := f.next()
		require.NotEmpty(f, first.UUID)
		first.Nack()
		require.Equal(f, "body", string(f.expect(first.UUID).Payload))
	})
}

func TestANewGroupInAPausedStoreSubscribesAndWaits(t *testing.T) {
	for _, atEnd := range []bool{false, true} {
		run(t, func(f *fixture) {
			_, err := f.db.Put(f.Context(), []byte("@consumers/%paused"), nil)
			require.NoError(f, err)
			f.subscribe(stream.WorkOptions{StartAtEnd: atEnd})
			f.publish(plain("1"))
			select {
			case <-f.messages:
				f.Fatal("a paused store has delivered a message")
			case <-time.After(time.Minute):
			}
			_, err = stream.ResumeAll(f.Context(), f.db)
			require.NoError(f, err)
			f.expect("1").Ack()
		})
	}
}

func TestSubscribeReportsInvalidArguments(t *testing.T) {
	run(t, func(f *fixture) {
		f.subscribe(stream.WorkOptions{})
		for _, c := range []struct {
			topic, group string
			concurrency  int
		}{{"", "g", 1}, {topic, "", 1}, {topic, "g", -1}} {
			sub := watermill.NewSubscriber(f.db, c.group, stream.WorkOptions{Concurrency: c.concurrency, Logger: quiet})
			_, err := sub.Subscribe(f.Context(), c.topic)
			require.ErrorAs(f, err, new(*model.InvalidError))
		}
	})
}

func TestCloseWaitsForStopTimeoutAndUsesNoAttempt(t *testing.T) {
	run(t, func(f *fixture) {
		f.publish(plain("1"))
		for timeout, want := range map[time.Duration]float64{0: 27, time.Second: 3} {
			sub := f.subscribe(stream.WorkOptions{MaxAttempts: 1, StopTimeout: timeout})
			f.expect("1")
			began := time.Now()
			require.NoError(f, sub.Close())
			require.InDelta(f, want, time.Since(began).Seconds(), 0.5)
		}
	})
}

func TestTimeoutRedeliversAnUnansweredMessage(t *testing.T) {
	run(t, func(f *fixture) {
		f.subscribe(stream.WorkOptions{Timeout: time.Second})
		f.publish(plain("1"))
		first := f.expect("1")
		f.expect("1").Ack()
		require.ErrorIs(f, first.Context().Err(), context.DeadlineExceeded)
	})
}

func TestAMessagesContextLimitsTheWaitForAStoreThatIsDown(t *testing.T) {
	run(t, func(f *fixture) {
		f.publish(plain("up"))
		f.cluster.Crash(0)
		defer f.cluster.Restart(0)
		for timeout, want := range map[time.Duration]float64{0: 10, time.Second: 1} {
			ctx, cancel := context.WithTimeout(f.Context(), timeout)
			began := time.Now()
			err := watermill.NewPublisher(f.db).Publish(topic, message.NewMessageWithContext(ctx, "down", nil))
			cancel()
			require.Error(f, err)
			require.InDelta(f, want, time.Since(began).Seconds(), 0.5)
		}
	})
}

func TestACopyOfADeliveredDelayedMessageDoesNotStopRetention(t *testing.T) {
	run(t, func(f *fixture) {
		audit := f.db.Stream("audit")
		require.NoError(f, audit.SetRetention(f.Context(), kv.Retention{KeepFor: time.Minute}))
		f.subscribe(stream.WorkOptions{})
		later := plain("later")
		delay.Message(later, delay.For(5*time.Second))
		f.publish(later)
		delivered := f.expect("later")
		require.NoError(f, watermill.NewPublisher(f.db).Publish("audit", delivered))
		delivered.Ack()
		time.Sleep(5 * time.Minute)
		info, err := audit.Info(f.Context())
		require.NoError(f, err)
		require.EqualValues(f, 1, info.First)
	})
}
