package stream_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var quiet = slog.New(slog.DiscardHandler)

// fixture is a store in virtual time, on which the consumer "c" reads the stream "in".
type fixture struct {
	*testing.T
	ctx context.Context
	db  kv.DB
}

// embedded runs a test on an embedded store.
func embedded(t *testing.T, test func(fixture)) {
	synctest.Test(t, func(t *testing.T) { test(fixture{t, t.Context(), kvtest.New(t, 1).Store(0)}) })
}

// both runs a test on an embedded store and through a client.
func both(t *testing.T, test func(fixture)) {
	t.Run("embedded", func(t *testing.T) { embedded(t, test) })
	t.Run("remote", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(fixture{t, t.Context(), kvtest.New(t, 1).Client()}) })
	})
}

// numbers returns the decimal numbers in [from, to).
func numbers(from, to int) (all []string) {
	for n := from; n < to; n++ {
		all = append(all, strconv.Itoa(n))
	}
	return all
}

// publish appends messages to "in" in one transaction.
func (f fixture) publish(bodies ...string) {
	f.Helper()
	require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
		for _, body := range bodies {
			tx.Append("in", []byte(body))
		}
		return nil
	}))
}

// forward is a handler that copies messages to "out".
func forward(tx *kv.Tx, msg stream.Message) error {
	tx.Append("out", msg.Body)
	return nil
}

// background calls run on a goroutine. stop cancels it and waits, as the end of the test does.
func (f fixture) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(f.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); ctx.Err() == nil {
			f.Errorf("the consumer has returned: %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	f.Cleanup(stop)
	return stop
}

// start starts an instance of the consumer.
func (f fixture) start(opts stream.Options, handle func(*kv.Tx, stream.Message) error) (stop func()) {
	opts.Logger = quiet
	return f.background(func(ctx context.Context) error { return stream.ConsumeWith(ctx, f.db, "in", "c", opts, handle) })
}

func (f fixture) consumers(name string) (all []stream.ConsumerInfo) {
	f.Helper()
	for c, err := range stream.Consumers(f.ctx, f.db, name) {
		require.NoError(f, err)
		all = append(all, c)
	}
	return all
}

func (f fixture) eventually(holds func() bool, describe func() any) {
	f.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.Fatalf("timeout: %+v", describe())
		}
	}
}

// await returns the consumer once a condition holds for it.
func (f fixture) await(holds func(stream.ConsumerInfo) bool) stream.ConsumerInfo {
	f.Helper()
	var all []stream.ConsumerInfo
	f.eventually(func() bool {
		all = f.consumers("in")
		return len(all) == 1 && holds(all[0])
	}, func() any { return all })
	return all[0]
}

func caughtUp(c stream.ConsumerInfo) bool { return c.Lag == 0 && c.Error == "" }
func failing(c stream.ConsumerInfo) bool  { return c.Error != "" }

// messages returns all messages of a stream, which may be missing.
func (f fixture) messages(name string) (all []stream.Message) {
	f.Helper()
	for {
		page, err := f.db.ReadStream(f.ctx, name, kv.StreamReadOptions{Offset: uint64(len(all))})
		if err != nil {
			require.ErrorIs(f, err, model.ErrNoStream)
		}
		if all = append(all, page.Messages...); len(page.Messages) == 0 {
			return all
		}
	}
}

func (f fixture) bodies(name string) (all []string) {
	f.Helper()
	for _, msg := range f.messages(name) {
		all = append(all, string(msg.Body))
	}
	return all
}

// expire lets retention remove the first messages of "in", and returns the stream afterwards.
func (f fixture) expire() (info model.StreamInfo) {
	f.Helper()
	in := f.db.Stream("in")
	require.NoError(f, in.SetRetention(f.ctx, model.Retention{KeepFor: time.Second}))
	f.eventually(func() bool {
		var err error
		info, err = in.Info(f.ctx)
		require.NoError(f, err)
		return info.First == info.Next
	}, func() any { return info })
	require.NoError(f, in.SetRetention(f.ctx, model.Retention{}))
	return info
}

// hookedDB passes each transaction that appends to "out" to a function.
type hookedDB struct {
	kv.DB
	commit func(context.Context, kv.Txn) (kv.TxnResult, error)
}

func (db hookedDB) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	for _, op := range txn.Success {
		if op.Stream == "out" {
			return db.commit(ctx, txn)
		}
	}
	return db.DB.Txn(ctx, txn)
}

// hooked returns the fixture with a hookedDB.
func (f fixture) hooked(commit func(context.Context, kv.Txn) (kv.TxnResult, error)) fixture {
	f.db = hookedDB{f.db, commit}
	return f
}

// failOn returns forward, except that it fails for one body after it has appended it.
func failOn(body string) func(*kv.Tx, stream.Message) error {
	return func(tx *kv.Tx, msg stream.Message) error {
		if tx.Append("out", msg.Body); string(msg.Body) == body {
			return fmt.Errorf("can't handle %s", body)
		}
		return nil
	}
}
