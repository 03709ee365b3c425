package stream_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// processDB is the DB of one process. It counts calls, and changes nothing while it is cut off.
type processDB struct {
	kv.DB
	cutOff          atomic.Bool
	calls, renewals atomic.Int64
}

var errCutOff = errors.New("cut off")

func (db *processDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	db.calls.Add(1)
	if db.cutOff.Load() {
		return kv.TxnResult{}, errCutOff
	}
	return db.DB.Txn(ctx, txn)
}

func (db *processDB) KeepAlive(ctx context.Context, id kv.LeaseID) error {
	db.renewals.Add(1)
	if db.cutOff.Load() {
		return errCutOff
	}
	return db.DB.KeepAlive(ctx, id)
}

func (db *processDB) Revoke(ctx context.Context, id kv.LeaseID) error {
	if db.cutOff.Load() {
		return errCutOff
	}
	return db.DB.Revoke(ctx, id)
}

func (db *processDB) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	db.calls.Add(1)
	return db.DB.GetWith(ctx, key, opts)
}

func (db *processDB) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	db.calls.Add(1)
	return db.DB.Range(ctx, opts)
}

func (db *processDB) ReadStream(ctx context.Context, name string, opts kv.StreamReadOptions) (kv.StreamPage, error) {
	db.calls.Add(1)
	return db.DB.ReadStream(ctx, name, opts)
}

func (db *processDB) Watch(ctx context.Context, opts kv.WatchOptions) iter.Seq2[kv.WatchBatch, error] {
	db.calls.Add(1)
	return db.DB.Watch(ctx, opts)
}

// inProcess returns the fixture with a processDB.
func (f fixture) inProcess() (fixture, *processDB) {
	db := &processDB{DB: f.db}
	f.db = db
	return f, db
}

// runUntil runs an instance that crashes or stops in the handler of a message. It reports whether that
// has happened before the consumer caught up.
func (f fixture) runUntil(opts stream.Options, body string, crash bool) bool {
	process, db := f.inProcess()
	var reached atomic.Bool
	defer process.start(opts, func(tx *kv.Tx, msg stream.Message) error {
		if string(msg.Body) == body {
			db.cutOff.Store(crash)
			reached.Store(true)
			<-tx.Context().Done()
		}
		return forward(tx, msg)
	})()
	f.await(func(c stream.ConsumerInfo) bool { return reached.Load() || caughtUp(c) })
	return reached.Load()
}

func TestMessageThatKillsItsProcessIsDeadLettered(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a", "b", "fatal", "c")
		opts := stream.Options{TTL: time.Second, MaxAttempts: 3, OnFailure: stream.DeadLetter("dead")}
		for range 1 + opts.MaxAttempts {
			require.True(f, f.runUntil(opts, "fatal", true))
		}
		require.Contains(f, f.await(failing).Error, "the process ended")
		require.False(f, f.runUntil(opts, "fatal", true))
		require.Equal(f, []string{"fatal"}, f.bodies("dead"))
		require.Equal(f, []string{"a", "b", "c"}, f.bodies("out"))
	})
}

func TestSuspectsOfManyConsumersRunOneAtATimeBehindAHungOne(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("a")
		opts := stream.Options{TTL: time.Second, OnFailure: stream.Skip, Logger: quiet}
		startAll := func(db kv.DB, handle func(*kv.Tx, stream.Message) error) (stops []func()) {
			for _, name := range numbers(0, 6) {
				stops = append(stops, f.background(func(ctx context.Context) error {
					return stream.ConsumeWith(ctx, db, "in", name, opts, handle)
				}))
			}
			return stops
		}
		hang := func(tx *kv.Tx, _ stream.Message) error {
			<-tx.Context().Done()
			return tx.Context().Err()
		}
		_, crashing := f.inProcess()
		stops := startAll(crashing, hang)
		time.Sleep(time.Second)
		crashing.cutOff.Store(true)
		for _, stop := range stops {
			stop()
		}
		var calls, running atomic.Int64
		startAll(f.db, func(tx *kv.Tx, msg stream.Message) error {
			if calls.Add(1) == 1 {
				return hang(tx, msg)
			}
			if running.Add(1) > 1 {
				f.Error("two suspects run at the same time")
			}
			time.Sleep(time.Second)
			running.Add(-1)
			return forward(tx, msg)
		})
		time.Sleep(15 * time.Second)
		require.Len(f, f.bodies("out"), 5)
	})
}

func TestStopsOutagesAndStrayCrashesCostNoMessage(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish("a", "b", "c")
		opts := stream.Options{TTL: time.Second, MaxAttempts: 1, OnFailure: stream.Skip}
		for _, body := range []string{"a", "a", "b", "c"} {
			require.True(f, f.runUntil(opts, body, true))
		}
		for range 3 {
			require.True(f, f.runUntil(opts, "c", false))
		}
		process, db := f.inProcess()
		outages := 0
		process.start(opts, func(tx *kv.Tx, msg stream.Message) error {
			if outages < 3 {
				outages++
				db.cutOff.Store(true)
				time.AfterFunc(3*time.Second, func() { db.cutOff.Store(false) })
			}
			return forward(tx, msg)
		})
		f.await(caughtUp)
		require.Equal(f, []string{"a", "b", "c"}, f.bodies("out"))
	})
}

// addStandby starts a second instance once the first is active.
func (f fixture) addStandby(opts stream.Options, handle func(*kv.Tx, stream.Message) error) {
	f.await(func(c stream.ConsumerInfo) bool { return c.Instances == 1 })
	f.start(opts, handle)
	f.await(func(c stream.ConsumerInfo) bool { return c.Instances == 2 })
}

func TestTakeoverTakesOneTTLAfterACrashAndNoSecondAfterAStop(t *testing.T) {
	// A lease expires up to 400 ms late.
	for crash, limit := range map[bool]time.Duration{true: 5450 * time.Millisecond, false: time.Second} {
		both(t, func(f fixture) {
			f.publish("a")
			process, db := f.inProcess()
			stop := process.start(stream.Options{}, func(*kv.Tx, stream.Message) error {
				<-f.ctx.Done()
				return nil
			})
			f.addStandby(stream.Options{}, forward)
			db.cutOff.Store(crash)
			go stop()
			time.Sleep(limit)
			require.Equal(f, []string{"a"}, f.bodies("out"))
		})
	}
}

func TestBrokenOrHungInstanceYieldsToItsStandby(t *testing.T) {
	for _, hung := range []bool{false, true} {
		for _, opts := range []stream.Options{{}, {MaxAttempts: 2, OnFailure: stream.Skip}} {
			embedded(t, func(f fixture) {
				f.start(opts, func(*kv.Tx, stream.Message) error {
					if hung {
						<-f.ctx.Done()
					}
					return errors.New("broken")
				})
				f.addStandby(opts, forward)
				f.publish("a", "b")
				f.await(caughtUp)
				require.Equal(f, []string{"a", "b"}, f.bodies("out"))
			})
		}
	}
}

func TestSlowHandlerFinishesBesideAStandby(t *testing.T) {
	embedded(t, func(f fixture) {
		var calls atomic.Int64
		slow := func(tx *kv.Tx, msg stream.Message) error {
			calls.Add(1)
			select {
			case <-time.After(8 * time.Second):
			case <-tx.Context().Done():
			}
			return forward(tx, msg)
		}
		opts := stream.Options{TTL: time.Second, MaxAttempts: 1, OnFailure: stream.Skip}
		f.start(opts, slow)
		f.addStandby(opts, slow)
		f.publish("a", "b", "c")
		f.await(caughtUp)
		require.Equal(f, []string{"a", "b", "c"}, f.bodies("out"))
		require.EqualValues(f, 5, calls.Load(), "only the first message is interrupted, after 3 s and 6 s")
	})
}

func TestInstanceTakesTurnsWithOneThatUsesWhileLeader(t *testing.T) {
	embedded(t, func(f fixture) {
		var leads atomic.Bool
		older := func(ctx context.Context) error {
			return coord.WhileLeader(ctx, f.db, "@consumers/in@c/instances", func(ctx context.Context, _ coord.Token) {
				leads.Store(true)
				<-ctx.Done()
				leads.Store(false)
			})
		}
		f.publish("a")
		stopOlder := f.background(older)
		time.Sleep(time.Second)
		stop := f.start(stream.Options{}, forward)
		time.Sleep(time.Second)
		require.Empty(f, f.bodies("out"))
		stopOlder()
		f.background(older)
		time.Sleep(time.Second)
		require.Equal(f, []string{"a"}, f.bodies("out"))
		require.False(f, leads.Load())
		stop()
		time.Sleep(time.Second)
		require.True(f, leads.Load())
	})
}

func TestIdleConsumersOnlyRenewOneLease(t *testing.T) {
	both(t, func(f fixture) {
		f.publish("a")
		_, db := f.inProcess()
		for i := range 10 {
			f.background(func(ctx context.Context) error { return stream.Consume(ctx, db, "in", fmt.Sprint(i/2), forward) })
		}
		time.Sleep(3 * time.Second)
		db.calls.Store(0)
		db.renewals.Store(0)
		time.Sleep(30 * time.Second)
		require.Zero(f, db.calls.Load())
		require.InDelta(f, 18, db.renewals.Load(), 1)

		require.NoError(f, stream.ResetConsumer(f.ctx, f.db, "in", "0", 0))
		time.Sleep(100 * time.Millisecond)
		require.Len(f, f.bodies("out"), 6)
	})
}
