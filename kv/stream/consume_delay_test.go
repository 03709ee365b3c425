package stream_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestConsumeFailsAtADelayedMessageAndKeepsIt(t *testing.T) {
	for name, delay := range map[string]func() stream.AppendOption{
		"After":   func() stream.AppendOption { return stream.After(time.Minute) },
		"At":      func() stream.AppendOption { return stream.At(time.Now().Add(time.Minute)) },
		"invalid": func() stream.AppendOption { return stream.Header("@ledgerkv/delay", "soon") },
	} {
		t.Run(name, func(t *testing.T) {
			embedded(t, func(f fixture) {
				f.enqueue(0, 1)
				f.enqueue(1, 2, stream.At(time.Now().Add(-time.Hour))) // That is no delay.
				f.enqueue(2, 3, delay())
				f.enqueue(3, 4)
				ctx, cancel := context.WithTimeout(f.ctx, time.Hour)
				defer cancel()
				opts := stream.Options{MaxAttempts: 1, OnFailure: stream.Skip, Logger: quiet}
				for _, err := range []error{
					stream.ConsumeWith(ctx, f.db, "in", "c", opts, forward),
					stream.ConsumeBatches(ctx, f.db, "in", "c", opts, func(*kv.Tx, []stream.Message) error { return nil }),
				} {
					require.ErrorContains(f, err, "use Work, or set Options.IgnoreDelays")
				}
				c := f.await(failing)
				require.Contains(f, c.Error, `offset 2 of "in" has a delay`)
				require.EqualValues(f, 2, c.Offset)
				require.Len(f, f.messages("out"), 2)

				f.start(stream.Options{IgnoreDelays: true}, forward)
				f.await(caughtUp)
				require.Len(f, f.messages("out"), 4)
			})
		})
	}
}

func TestWorkTakesOverAtTheDelayThatStoppedConsume(t *testing.T) {
	embedded(t, func(f fixture) {
		f.enqueue(0, 1)
		f.enqueue(1, 2, stream.After(time.Minute))
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		require.Error(f, stream.ConsumeWith(ctx, f.db, "in", "c", stream.Options{Logger: quiet}, forward))
		var log jobLog
		f.work(stream.WorkOptions{}, log.handle)
		time.Sleep(30 * time.Second)
		require.Empty(f, log.all())
		f.awaitDrained()
		require.Equal(f, []int{1}, log.all())
	})
}
