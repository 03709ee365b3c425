package stream_test

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// keyLog has the idempotency keys that handlers have seen, by consumer and offset.
type keyLog struct {
	mu   sync.Mutex
	keys map[string]map[uint64][]string
}

// attempt records a key, and fails the first attempt at each message.
func (l *keyLog) attempt(consumer string, m stream.Message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.keys == nil {
		l.keys = map[string]map[uint64][]string{}
	}
	if l.keys[consumer] == nil {
		l.keys[consumer] = map[uint64][]string{}
	}
	l.keys[consumer][m.Offset] = append(l.keys[consumer][m.Offset], m.IdempotencyKey())
	if len(l.keys[consumer][m.Offset]) == 1 {
		return errBroken
	}
	return nil
}

// distinct checks that each consumer has repeated a message with one key, and counts the different ones.
func (l *keyLog) distinct(f fixture, offset uint64) int {
	f.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]bool{}
	for consumer, byOffset := range l.keys {
		keys := byOffset[offset]
		require.Greater(f, len(keys), 1, consumer)
		require.Len(f, slices.Compact(slices.Clone(keys)), 1, consumer)
		all[keys[0]] = true
	}
	return len(all)
}

// runBothKinds runs the consumers "work" and "consume" of Work and Consume, with a suffix.
func (f fixture) runBothKinds(l *keyLog, suffix string, log *slog.Logger) (stop func()) {
	work, consume := "work"+suffix, "consume"+suffix
	stopWork := f.background(func(ctx context.Context) error {
		return stream.New[[]byte]("in").Work(ctx, f.db, work, stream.WorkOptions{Logger: log},
			func(_ context.Context, job stream.Job[[]byte]) error { return l.attempt(work, job.Message) })
	})
	stopConsume := f.background(func(ctx context.Context) error {
		return stream.ConsumeWith(ctx, f.db, "in", consume, stream.Options{Logger: log},
			func(_ *kv.Tx, m stream.Message) error { return l.attempt(consume, m) })
	})
	return func() {
		stopWork()
		stopConsume()
	}
}

func TestEachConsumerHasItsOwnIdempotencyKeys(t *testing.T) {
	both(t, func(f fixture) {
		var l keyLog
		f.enqueue(0, 1)
		stopTicks := f.tick(stream.Every(time.Minute))
		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "work2", 0))
		stop := f.runBothKinds(&l, "1", quiet)
		f.runBothKinds(&l, "2", quiet)
		time.Sleep(90 * time.Second)
		stopTicks()

		stop()
		require.NoError(f, stream.DeleteConsumer(f.ctx, f.db, "in", "work1"))
		require.NoError(f, stream.DeleteConsumer(f.ctx, f.db, "in", "consume1"))
		f.runBothKinds(&l, "1", quiet)
		require.NoError(f, stream.MoveConsumer(f.ctx, f.db, "in", "work2", 0))
		require.NoError(f, stream.MoveConsumer(f.ctx, f.db, "in", "consume2", 0))
		time.Sleep(time.Minute)
		require.Equal(f, 4, l.distinct(f, 0))
		require.Equal(f, 4, l.distinct(f, 1), "the tick")
		require.Len(f, l.keys["work1"][0], 3)
	})
}

func TestConsumersOfTheLastReleaseKeepTheirKeysUntilTheyAreRekeyed(t *testing.T) {
	embedded(t, func(f fixture) {
		for _, name := range []string{"work", "consume"} {
			_, err := f.db.Put(f.ctx, []byte("@consumers/in@"+name+"/offset"), []byte(`{"generation":0,"offset":0}`))
			require.NoError(f, err)
		}
		var l keyLog
		var logged bytes.Buffer
		stop := f.runBothKinds(&l, "", slog.New(slog.NewTextHandler(&logged, nil)))
		f.enqueue(0, 1)
		time.Sleep(50 * time.Millisecond) // Both wait for their second attempt.
		for _, c := range f.consumers("in") {
			require.True(f, c.OldKeys)
			for _, want := range []bool{true, false} {
				changed, err := stream.Rekey(f.ctx, f.db, "in", c.Name)
				require.NoError(f, err)
				require.Equal(f, want, changed)
			}
		}
		f.enqueue(1, 2)
		time.Sleep(time.Minute)
		stop()
		require.Equal(f, 1, l.distinct(f, 0))
		require.Equal(f, f.messages("in")[0].IdempotencyKey(), l.keys["work"][0][0])
		require.Equal(f, 2, l.distinct(f, 1))
		require.NotContains(f, slices.Concat(l.keys["work"][1], l.keys["consume"][1]), f.messages("in")[1].IdempotencyKey())
		require.Contains(f, logged.String(), "ledgerkv stream rekey")
		require.False(f, slices.ContainsFunc(f.consumers("in"), func(c stream.ConsumerInfo) bool { return c.OldKeys }))
		_, err := stream.Rekey(f.ctx, f.db, "in", "missing")
		require.ErrorIs(f, err, stream.ErrNoConsumer)
	})
}

func TestListedJobsHaveTheKeysOfTheirAttempts(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 1, stream.After(time.Hour), stream.Header("h", "v"))
		f.enqueue(1, 3, stream.Key("k"))
		f.work(stream.WorkOptions{StopTimeout: time.Second}, waitForTheEnd)
		time.Sleep(time.Second)
		want, found := map[uint64]string{}, map[uint64]string{}
		for _, m := range f.messages("in") {
			m.Consumer = "c"
			want[m.Offset] = m.IdempotencyKey()
		}
		for job, err := range stream.Jobs(f.ctx, f.db, "in", "c") {
			require.NoError(f, err)
			require.LessOrEqual(f, len(job.Message.Headers), 1)
			found[job.Message.Offset] = job.Message.IdempotencyKey()
		}
		require.True(f, maps.Equal(want, found))
	})
}

func waitForTheEnd(ctx context.Context, _ intJob) error {
	<-ctx.Done()
	return ctx.Err()
}

func (f fixture) stateFormat() int {
	item, err := f.db.Get(f.ctx, []byte("@consumers/in@c/work/state"))
	require.NoError(f, err)
	var state struct{ Format int }
	require.NoError(f, msgpack.Unmarshal(item.Value, &state))
	return state.Format
}

func (f fixture) lastReleaseDecodesRecord() bool {
	item, err := f.db.Get(f.ctx, []byte("@consumers/in@c/offset"))
	require.NoError(f, err)
	return json.Unmarshal(item.Value, &struct{ Skipped uint64 }{}) == nil
}

// cmd/ledgerkv/upgrade_workers_test.go runs that release itself.
func TestTheLastReleaseIsRefusedOnlyWhileItWouldChangeAKey(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 10)
		stop := f.work(stream.WorkOptions{Concurrency: 2, StopTimeout: time.Second}, waitForTheEnd)
		time.Sleep(time.Second)
		require.Equal(f, 2, f.stateFormat())
		stop()
		require.Equal(f, 1, f.stateFormat())
		require.Equal(f, 2, f.countKeys("work/body/"), "the interrupted jobs")
	})
	embedded(t, func(f fixture) {
		f.publish("bad")
		stop := f.start(stream.Options{}, failOn("bad"))
		f.await(failing)
		require.False(f, f.lastReleaseDecodesRecord())
		stop()
		f.start(stream.Options{}, forward)
		f.await(caughtUp)
		require.True(f, f.lastReleaseDecodesRecord())
	})
}

func TestTheLastReleaseCannotTakeOverFromAHandlerThatHangs(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("a")
		for range 2 {
			f.start(stream.Options{}, func(tx *kv.Tx, _ stream.Message) error {
				<-tx.Context().Done()
				return tx.Context().Err()
			})
		}
		time.Sleep(time.Minute)
		require.Contains(f, f.await(failing).Error, "did not return in time")
		require.False(f, f.lastReleaseDecodesRecord())
	})
}

// killedDB lets no transaction through once killed is set.
type killedDB struct {
	kv.DB
	killed *atomic.Bool
}

func (db killedDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	if db.killed.Load() {
		return kv.TxnResult{}, errBroken
	}
	return db.DB.Txn(ctx, txn)
}

// The workers guide has these steps for a rollback from a program whose handler crashes it.
func TestPausedWorkersReleaseCrashedJobsForTheLastRelease(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 5, stream.Key("k"))
		f.enqueue(5, 10)
		var killed atomic.Bool
		doomed := f
		doomed.db = killedDB{f.db, &killed}
		stop := doomed.work(stream.WorkOptions{Concurrency: 3, StopTimeout: time.Second}, waitForTheEnd)
		time.Sleep(time.Second)
		killed.Store(true)
		stop()
		require.Equal(f, 2, f.stateFormat())

		require.NoError(f, stream.Pause(f.ctx, f.db, "in", "c"))
		stop = f.work(stream.WorkOptions{}, func(context.Context, intJob) error {
			f.Error("a handler was called")
			return nil
		})
		time.Sleep(time.Minute)
		for job, err := range stream.Jobs(f.ctx, f.db, "in", "c", stream.JobRunning) {
			f.Errorf("a job is still running: %v, %v", job, err)
		}
		require.Equal(f, 1, f.stateFormat())
		stop()

		require.NoError(f, stream.Resume(f.ctx, f.db, "in", "c"))
		f.work(stream.WorkOptions{}, commitJob)
		f.await(caughtUp)
		require.ElementsMatch(f, numbers(0, 10), f.bodies("out"))
	})
}
