package stream_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestConsumerWaitsForItsStreamAndResumesAfterARestart(t *testing.T) {
	both(t, func(f fixture) {
		stop := f.start(stream.Options{}, forward)
		f.await(caughtUp)
		f.publish(numbers(0, 2500)...)
		f.await(caughtUp)
		stop()
		f.publish("2500")
		require.Equal(f, []stream.ConsumerInfo{{Stream: "in", Name: "c", Offset: 2500, Lag: 1}}, f.consumers(""))
		f.start(stream.Options{StartAtEnd: true}, forward)
		f.await(caughtUp)
		out := f.messages("out")
		require.Equal(f, numbers(0, 2501), f.bodies("out"))
		require.Equal(f, out[0].Revision, out[1000].Revision, "messages share a transaction")
	})
}

func TestNewConsumerStartsAtTheFirstRetainedMessageOrAtTheEnd(t *testing.T) {
	for atEnd, want := range map[bool][]string{false: {"kept", "new"}, true: {"new"}} {
		embedded(t, func(f fixture) {
			f.publish("removed")
			f.expire()
			f.publish("kept")
			f.start(stream.Options{StartAtEnd: atEnd}, forward)
			f.await(caughtUp)
			f.publish("new")
			require.Zero(f, f.await(caughtUp).Skipped)
			require.Equal(f, want, f.bodies("out"))
		})
	}
}

func TestFailingMessageIsRetriedUntilItSucceeds(t *testing.T) {
	failures := map[string]func(*kv.Tx) error{
		"returned":  func(*kv.Tx) error { return errors.New("returned") },
		"failed":    func(tx *kv.Tx) error { tx.Fail(errors.New("failed")); return nil },
		"panic":     func(*kv.Tx) error { panic("bug") },
		"closed":    func(*kv.Tx) error { return once.ErrClosed }, // Another store's error is not permanent.
		"condition": func(tx *kv.Tx) error { tx.Require(model.Version([]byte("k")).Equals(9)); return nil },
	}
	for text, fail := range failures {
		embedded(t, func(f fixture) {
			var repaired atomic.Bool
			f.publish(numbers(0, 100)...)
			began := time.Now()
			f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
				tx.Append("out", msg.Body)
				if clear(msg.Body); msg.Offset == 37 && !repaired.Load() {
					return fail(tx)
				}
				return nil
			})
			c := f.await(func(c stream.ConsumerInfo) bool { return c.Failures > 10 })
			require.Contains(f, c.Error, text)
			require.Equal(f, []uint64{37, 63}, []uint64{c.Offset, c.Lag})
			require.WithinDuration(f, began, c.FailingSince, time.Second)
			require.Greater(f, time.Since(began), 20*time.Second, "it backs off")
			require.Equal(f, numbers(0, 37), f.bodies("out"))

			repaired.Store(true)
			c = f.await(caughtUp)
			require.Zero(f, c.Failures)
			require.Zero(f, c.FailingSince)
			require.Equal(f, numbers(0, 100), f.bodies("out"))
		})
	}
}

func TestDeadLetterReceivesOnlyTheFailingMessage(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b")
		trace := model.Header{Name: "trace", Value: "7"}
		_, err := f.db.Stream("in").AppendMessage(f.ctx,
			stream.Message{Key: []byte("k"), Headers: []model.Header{trace}, Body: []byte("bad")})
		require.NoError(f, err)
		f.publish("c")
		opts := stream.Options{MaxAttempts: 5, OnFailure: stream.DeadLetter("dead")}
		stop := f.start(opts, failOn("bad"))
		f.await(func(c stream.ConsumerInfo) bool { return c.Failures == 4 })
		stop()
		require.Empty(f, f.messages("dead"))

		f.start(opts, failOn("bad")) // It continues the count.
		time.Sleep(time.Second)
		require.Equal(f, []string{"a", "b", "c"}, f.bodies("out"))
		require.EqualValues(f, 1, f.await(caughtUp).Skipped)
		require.Equal(f, []string{"bad"}, f.bodies("dead"))
		dead := f.messages("dead")[0]
		require.Equal(f, "k", string(dead.Key))
		require.Equal(f, []model.Header{trace, {Name: "dead-letter-stream", Value: "in"},
			{Name: "dead-letter-offset", Value: "2"}, {Name: "dead-letter-error", Value: "can't handle bad"}}, dead.Headers)
	})
}

func TestMessageStaysIfOnFailureFails(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("bad", "a")
		f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.DeadLetter("in")}, failOn("bad"))
		c := f.await(func(c stream.ConsumerInfo) bool { return c.Failures == 3 })
		require.Regexp(f, "can't handle bad.*another stream", c.Error)
		require.Zero(f, c.Offset+c.Skipped)
	})
}

func TestFailuresOfTheStoreDoNotCountAgainstAMessage(t *testing.T) {
	for _, failure := range []error{errors.New("no leader"), &model.InvalidError{Field: "quota", Err: model.ErrQuota}} {
		embedded(t, func(f fixture) {
			var commits atomic.Int64
			f.publish("a", "b")
			f.hooked(func(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
				if commits.Add(1) <= 6 {
					return kv.TxnResult{}, failure
				}
				return f.db.Txn(ctx, txn)
			}).start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, forward)
			c := f.await(failing)
			require.Equal(f, strings.Replace(failure.Error(), "nothing was done", "the transaction was not committed", 1),
				c.Error)
			require.Zero(f, c.Failures)
			require.Zero(f, f.await(caughtUp).Skipped)
			require.Equal(f, []string{"a", "b"}, f.bodies("out"))
		})
	}
}

func TestBatchIsNotRepeatedAfterAnUncertainCommit(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish(numbers(0, 10)...)
		f.hooked(func(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
			_, err := f.db.Txn(ctx, txn)
			return kv.TxnResult{}, errors.Join(err, once.ErrUncertain)
		}).start(stream.Options{MaxBatch: 4}, forward)
		f.await(caughtUp)
		require.Equal(f, numbers(0, 10), f.bodies("out"))
	})
}

func TestBatchesShrinkToFitATransactionAndGrowAgain(t *testing.T) {
	both(t, func(f fixture) {
		const large, all = 24, 600
		f.publish(numbers(0, all)...)
		var largest atomic.Int64
		f.background(func(ctx context.Context) error {
			opts := stream.Options{MaxBatch: 32, Logger: quiet, MaxAttempts: 1, OnFailure: stream.Skip}
			return stream.ConsumeBatches(ctx, f.db, "in", "c", opts, func(tx *kv.Tx, batch []stream.Message) error {
				for _, msg := range batch {
					if tx.Append("out", msg.Body); msg.Offset < large {
						tx.Append("padding", make([]byte, 64<<10))
					}
				}
				tx.OnCommit(func(kv.Revision) { largest.Store(max(largest.Load(), int64(len(batch)))) })
				return nil
			})
		})
		require.Zero(f, f.await(caughtUp).Skipped)
		require.Equal(f, numbers(0, all), f.bodies("out"))
		require.EqualValues(f, 32, largest.Load())
	})
}

func TestBatchesShrinkWhenTheyKeepConflicting(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish(numbers(0, 16)...)
		f.background(func(ctx context.Context) error {
			return stream.ConsumeBatches(ctx, f.db, "in", "c", stream.Options{}, func(tx *kv.Tx, batch []stream.Message) error {
				if _, _ = tx.Get([]byte("hot")); len(batch) > 2 {
					_, _ = f.db.Put(ctx, []byte("hot"), nil)
				}
				return nil
			})
		})
		f.await(caughtUp)
	})
}

func TestSlowHandlerCommitsAsItGoes(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish(numbers(0, 5)...)
		f.start(stream.Options{}, func(*kv.Tx, stream.Message) error { time.Sleep(time.Second); return nil })
		require.EqualValues(f, 1, f.await(func(c stream.ConsumerInfo) bool { return c.Offset > 0 }).Offset)
	})
}

func TestOneInstanceIsActiveAndAnotherTakesOver(t *testing.T) {
	both(t, func(f fixture) {
		as := func(name string) func() {
			return f.start(stream.Options{Instance: name}, func(tx *kv.Tx, msg stream.Message) error {
				tx.Append("out", append([]byte(name), msg.Body...))
				return nil
			})
		}
		stop := as("a")
		f.await(caughtUp)
		as("b")
		require.Equal(f, "a", f.await(func(c stream.ConsumerInfo) bool { return c.Instances == 2 }).Active)
		f.publish("1", "2")
		f.await(caughtUp)
		stop()
		f.publish("3")
		require.Equal(f, "b", f.await(caughtUp).Active)
		require.Equal(f, []string{"a1", "a2", "b3"}, f.bodies("out"))
	})
}

// paused starts an instance that is suspended just before its first commit, and returns once it is.
// resume sends that commit, and reports whether it took effect.
func (f fixture) paused() (resume func() bool) {
	reached, resumed, committed := make(chan struct{}), make(chan struct{}), make(chan bool, 1)
	var first sync.Once
	f.hooked(func(ctx context.Context, txn kv.Txn) (result kv.TxnResult, err error) {
		send := func() { result, err = f.db.Txn(context.WithoutCancel(ctx), txn) }
		sent := false
		first.Do(func() {
			close(reached)
			<-resumed
			send()
			sent = true
			committed <- result.Succeeded
		})
		if !sent {
			send()
		}
		return result, err
	}).start(stream.Options{}, forward)
	select {
	case <-reached:
	case <-time.After(time.Minute):
		f.Fatal("the instance did not try to commit")
	}
	return func() bool {
		close(resumed)
		return <-committed
	}
}

func TestPausedInstanceCommitsNothingOnceItsLeaseHasEnded(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b")
		resume := f.paused()
		_, err := f.db.DeletePrefix(f.ctx, []byte("@consumers/in@c/instances/"))
		assert.NoError(f, err)
		require.False(f, resume())
		f.await(caughtUp)
		require.Equal(f, []string{"a", "b"}, f.bodies("out"))
	})
}

func TestResetOvertakesABatchInProgress(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("a", "b", "c")
		resume := f.paused()
		assert.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 2))
		require.False(f, resume())
		f.await(caughtUp)
		require.Equal(f, []string{"c"}, f.bodies("out"))

		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 1)) // It is idle now.
		f.await(caughtUp)
		require.Equal(f, []string{"c", "b", "c"}, f.bodies("out"))
	})
}

// gaps are the ways in which the messages after offset 1 can disappear. Each ends with the message
// "new" at the offset next.
var gaps = map[string]struct {
	cause func(fixture)
	want  stream.GapError
	is    error
	next  uint64
}{
	"retention": {
		func(f fixture) { f.expire(); f.publish("new") },
		stream.GapError{Stream: "in", From: 1, To: 3}, model.ErrCompacted, 3,
	},
	"recreated": {
		func(f fixture) { require.NoError(f, f.db.Stream("in").Delete(f.ctx)); f.publish("new") },
		stream.GapError{Stream: "in", From: 1, To: 1, Deleted: true}, model.ErrStreamDeleted, 0,
	},
}

// fallBehind leaves a stopped consumer at offset 1 of 3.
func (f fixture) fallBehind() {
	f.publish("old")
	stop := f.start(stream.Options{}, forward)
	f.await(caughtUp)
	stop()
	f.publish("lost", "lost")
}

func TestConsumerStopsAtAGapUntilItIsReset(t *testing.T) {
	for name, gap := range gaps {
		t.Run(name, func(t *testing.T) {
			both(t, func(f fixture) {
				f.fallBehind()
				gap.cause(f)
				require.Equal(f, gap.want.Error(), f.await(failing).Error, "while no instance runs")
				f.start(stream.Options{MaxAttempts: 1, OnFailure: stream.Skip}, forward)
				f.await(func(c stream.ConsumerInfo) bool { return !c.FailingSince.IsZero() })
				time.Sleep(10 * time.Second)
				require.EqualValues(f, 1, f.await(failing).Offset)

				require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", gap.next))
				f.await(caughtUp)
				require.Equal(f, []string{"old", "new"}, f.bodies("out"))
			})
		})
	}
}

func TestOnGapCommitsWithTheMovePastTheGap(t *testing.T) {
	for _, gap := range gaps {
		embedded(t, func(f fixture) {
			f.fallBehind()
			gap.cause(f)
			f.start(stream.Options{OnGap: func(tx *kv.Tx, found *stream.GapError) error {
				assert.ErrorIs(f, found, gap.is)
				tx.Append("out", []byte(found.Error()))
				return nil
			}}, forward)
			require.Equal(f, gap.want.To-gap.want.From, f.await(caughtUp).Skipped)
			require.Equal(f, []string{"old", gap.want.Error(), "new"}, f.bodies("out"))
		})
	}
}

func TestRunningConsumerNoticesThatItsStreamWasRecreated(t *testing.T) {
	embedded(t, func(f fixture) {
		f.start(stream.Options{}, forward)
		f.publish("old")
		f.await(caughtUp)
		_, err := f.db.Txn(f.ctx, model.Do(model.DeleteStream("in")))
		require.NoError(f, err)
		f.publish("x", "y", "z")
		c := f.await(func(c stream.ConsumerInfo) bool { return !c.FailingSince.IsZero() })
		require.EqualValues(f, 3, c.Lag)
		require.Equal(f, []string{"old"}, f.bodies("out"))
	})
}

func TestRetentionPassingAFailingFirstMessageIsAGap(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("bad")
		f.start(stream.Options{}, failOn("bad"))
		f.await(failing)
		f.expire()
		time.Sleep(10 * time.Second)
		require.Contains(f, f.consumers("in")[0].Error, "retention")
	})
}

func TestConsumersAreListedResetAndDeleted(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b")
		names := []string{"in", "in/x", "in@c/", "in%40c/"}
		for _, name := range names {
			require.NoError(f, stream.ResetConsumer(f.ctx, f.db, name, "c", 0))
		}
		for _, name := range names[1:] {
			require.Equal(f, []stream.ConsumerInfo{{Stream: name, Name: "c"}}, f.consumers(name))
		}
		require.Len(f, f.consumers(""), len(names))
		require.ErrorContains(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 3), "at most 2")
		f.expire()
		require.ErrorIs(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 1), model.ErrCompacted)
		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "c", 2))

		stop := f.start(stream.Options{}, forward)
		f.await(func(c stream.ConsumerInfo) bool { return c.Instances == 1 })
		require.ErrorIs(f, stream.DeleteConsumer(f.ctx, f.db, "in", "c"), stream.ErrConsumerRunning)
		stop()
		require.NoError(f, stream.DeleteConsumer(f.ctx, f.db, "in", "c"))
		require.ErrorIs(f, stream.DeleteConsumer(f.ctx, f.db, "in", "c"), stream.ErrNoConsumer)
		require.Len(f, f.consumers(""), len(names)-1)
	})
}

func TestConsumeReturnsPermanentErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		f, opts := fixture{t, t.Context(), cluster.Store(0)}, stream.Options{Logger: quiet}
		wrong := stream.Options{Logger: quiet, MaxBatch: -1, MaxAttempts: 1, Instance: strings.Repeat("x", 257)}
		err := stream.ConsumeBatches(f.ctx, f.db, "", "a/b", wrong, nil)
		for _, field := range []string{"stream", "consumer", "MaxBatch", "OnFailure", "Instance", "handle"} {
			require.ErrorContains(t, err, field+": expected")
		}

		_, err = f.db.Put(f.ctx, []byte("@consumers/in@c/offset"), []byte("{}"))
		require.NoError(t, err)
		require.ErrorContains(t, stream.ConsumeWith(f.ctx, f.db, "in", "c", opts, forward), "invalid consumer record")
		require.Contains(t, f.await(failing).Error, "invalid consumer record")
		require.NoError(t, stream.ResetConsumer(f.ctx, f.db, "in", "c", 0))

		session, err := coord.NewSession(f.ctx, f.db, coord.SessionOptions{})
		require.NoError(t, err)
		require.NoError(t, session.Close(f.ctx))
		f.publish("a")
		require.ErrorIs(t, stream.ConsumeWith(f.ctx, session, "in", "c", opts, forward), model.ErrSessionEnded)

		result := make(chan error)
		go func() { result <- stream.ConsumeWith(f.ctx, f.db, "in", "c", opts, forward) }()
		f.await(caughtUp)
		cluster.Stop(0)
		require.ErrorIs(t, <-result, kv.ErrClosed)
	})
}

func TestEveryMessageIsHandledOnceUnderFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		f := fixture{t, t.Context(), cluster.Client()}
		handle := func(tx *kv.Tx, msg stream.Message) error {
			if tx.Add([]byte("handled"), 1); msg.Offset%50 == 7 {
				return errors.New("refused")
			}
			return forward(tx, msg)
		}
		opts := stream.Options{TTL: time.Second, Logger: quiet, MaxAttempts: 1, OnFailure: stream.DeadLetter("dead")}
		f.start(opts, handle)
		for i := range cluster.Size() {
			f.background(func(ctx context.Context) error {
				for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) { // A restart replaces the store.
					_ = stream.ConsumeWith(ctx, cluster.Store(i), "in", "c", opts, handle)
				}
				return nil
			})
		}
		published := 0
		cluster.RunFaults(20*time.Second, func(ctx context.Context) {
			published++
			_, _ = f.db.Stream("in").Append(ctx, fmt.Append(nil, published))
			time.Sleep(20 * time.Millisecond)
		})
		f.publish(numbers(-10, 0)...)
		f.await(caughtUp)

		var out, dead []string
		for offset, body := range f.bodies("in") {
			if offset%50 == 7 {
				dead = append(dead, body)
			} else {
				out = append(out, body)
			}
		}
		require.Equal(t, out, f.bodies("out"))
		require.Equal(t, dead, f.bodies("dead"))
		handled, err := f.db.Get(f.ctx, []byte("handled"))
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(len(out)), string(handled.Value))
	})
}
