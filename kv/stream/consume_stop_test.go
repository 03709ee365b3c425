package stream_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// interruptAt returns forward, except that for one body it then calls stop, awaits the interruption, and
// returns result.
func interruptAt(body string, stop func(), result error) func(*kv.Tx, stream.Message) error {
	return func(tx *kv.Tx, msg stream.Message) error {
		tx.Append("out", msg.Body)
		if string(msg.Body) != body {
			return nil
		}
		stop()
		<-tx.Context().Done()
		return result
	}
}

func TestCleanStopCommitsTheFinishedMessagesOnly(t *testing.T) {
	for _, result := range []error{nil, context.Canceled} {
		both(t, func(f fixture) {
			f.publish(numbers(0, 20)...)
			ctx, stop := context.WithCancel(f.ctx)
			defer stop()
			require.ErrorIs(f, stream.Consume(ctx, f.db, "in", "c", interruptAt("10", stop, result)), context.Canceled)
			require.Equal(f, numbers(0, 10), f.bodies("out"))
			require.Equal(f, []stream.ConsumerInfo{{Stream: "in", Name: "c", Offset: 10, Lag: 10}}, f.consumers("in"))

			f.start(stream.Options{}, forward)
			f.await(caughtUp)
			require.Equal(f, numbers(0, 20), f.bodies("out"))
		})
	}
}

func TestCloseCommitsTheFinishedMessagesOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		f := fixture{t, t.Context(), cluster.Store(1)}
		f.publish(numbers(0, 20)...)
		reached := make(chan struct{})
		result := make(chan error)
		handle := interruptAt("10", func() { close(reached) }, context.Canceled)
		go func() { result <- stream.Consume(f.ctx, cluster.Store(0), "in", "c", handle) }()
		<-reached
		cluster.Stop(0)
		require.ErrorIs(t, <-result, kv.ErrClosed)
		require.Equal(t, numbers(0, 10), f.bodies("out"))
	})
}

func TestCleanStopDiscardsAnInterruptedBatch(t *testing.T) {
	embedded(t, func(f fixture) {
		f.publish(numbers(0, 20)...)
		ctx, stop := context.WithCancel(f.ctx)
		defer stop()
		var opts stream.Options
		err := stream.ConsumeBatches(ctx, f.db, "in", "c", opts, func(tx *kv.Tx, batch []stream.Message) error {
			return interruptAt("0", stop, nil)(tx, batch[0])
		})
		require.ErrorIs(f, err, context.Canceled)
		require.Empty(f, f.bodies("out"))
	})
}
