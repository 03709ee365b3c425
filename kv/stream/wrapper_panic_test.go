package stream_test

import (
	"context"
	"iter"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// brokenDB is a wrapper that panics in one method, once it is armed. A write has happened by then.
type brokenDB struct {
	kv.DB
	method string
	armed  *atomic.Bool
}

func (db brokenDB) called(method string) {
	if method == db.method && db.armed.Load() {
		panic("broken " + method)
	}
}

func (db brokenDB) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	defer db.called("Txn")
	return db.DB.Txn(ctx, txn)
}

func (db brokenDB) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	db.called("GetWith " + string(key))
	return db.DB.GetWith(ctx, key, opts)
}

func (db brokenDB) KeepAlive(ctx context.Context, id model.LeaseID) error {
	db.called("KeepAlive")
	return db.DB.KeepAlive(ctx, id)
}

func (db brokenDB) ReadStream(
	ctx context.Context, name string, opts model.StreamReadOptions,
) (model.StreamPage, error) {
	defer db.called("ReadStream")
	return db.DB.ReadStream(ctx, name, opts)
}

func (db brokenDB) ReportJobs(ctx context.Context, report model.JobReport) error {
	db.called("ReportJobs")
	return db.DB.ReportJobs(ctx, report)
}

func (db brokenDB) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	return func(yield func(model.WatchBatch, error) bool) {
		db.called("Watch")
		for batch, err := range db.DB.Watch(ctx, opts) {
			db.called("Watch")
			if !yield(batch, err) {
				return
			}
		}
	}
}

var longCalls = map[string]func(context.Context, kv.DB) error{
	"Consume": func(ctx context.Context, db kv.DB) error {
		return stream.ConsumeWith(ctx, db, "in", "c", stream.Options{Logger: quiet}, forward)
	},
	"Work": func(ctx context.Context, db kv.DB) error {
		opts := stream.WorkOptions{Logger: quiet}
		return ints.Work(ctx, db, "c", opts, func(context.Context, intJob) error { return nil })
	},
	"Periodic": func(ctx context.Context, db kv.DB) error {
		return ints.Periodic(ctx, db, "p", stream.Every(time.Second), func(time.Time) int { return 1 })
	},
}

// breakDuring breaks a method of a running call's DB, gives the call work, and returns its error.
func (f fixture) breakDuring(call, method string, inSession bool) error {
	ctx, cancel := context.WithTimeout(f.ctx, 30*time.Second)
	defer cancel()
	armed := new(atomic.Bool)
	var db kv.DB = brokenDB{f.db, method, armed}
	if inSession {
		session, err := coord.NewSession(ctx, db, coord.SessionOptions{TTL: time.Minute})
		require.NoError(f, err)
		defer session.Close(f.ctx)
		db = session
	}
	ended := make(chan error)
	go func() { ended <- longCalls[call](ctx, db) }()
	time.Sleep(time.Second)
	armed.Store(true)
	f.enqueue(0, 3)
	return <-ended
}

func TestAPanicInAWrapperIsTheErrorOfTheCallThatNeedsIt(t *testing.T) {
	for call, methods := range map[string][]string{
		"Consume": {"Txn", "ReadStream", "KeepAlive"}, "Work": {"Txn", "ReadStream", "KeepAlive", "Watch"},
		"Periodic": {"Txn"},
	} {
		for _, method := range methods {
			t.Run(call+"/"+method, func(t *testing.T) {
				both(t, func(f fixture) {
					require.ErrorContains(f, f.breakDuring(call, method, false), "panic: broken "+method)
				})
			})
		}
	}
	embedded(t, func(f fixture) {
		require.ErrorContains(f, f.breakDuring("Work", "Watch", true), "panic: broken Watch")
	})
}

func TestACallOutlastsAPanicInAWrapperThatItDoesNotNeed(t *testing.T) {
	for call := range longCalls {
		embedded(t, func(f fixture) {
			require.ErrorIs(f, f.breakDuring(call, "ReportJobs", false), context.DeadlineExceeded)
		})
	}
	embedded(t, func(f fixture) {
		require.ErrorIs(f, f.breakDuring("Consume", "Watch", false), context.DeadlineExceeded)
	})
}

func TestAPanicInAWrapperDuringAHandlersReadFailsOnlyItsAttempt(t *testing.T) {
	embedded(t, func(f fixture) {
		db := brokenDB{f.db, "GetWith bad", new(atomic.Bool)}
		db.armed.Store(true)
		f.publish("bad", "good")
		ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
		defer cancel()
		opts := stream.Options{Logger: quiet, MaxAttempts: 1}
		opts.OnFailure = func(*kv.Tx, stream.Message, error) error { return nil }
		err := stream.ConsumeWith(ctx, db, "in", "c", opts, func(tx *kv.Tx, msg stream.Message) error {
			_, err := tx.Get(msg.Body)
			if string(msg.Body) == "good" {
				cancel()
			}
			return err
		})
		require.ErrorIs(f, err, context.Canceled)
	})
}
