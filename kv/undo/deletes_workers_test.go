package undo_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func TestDeletesOmitsWorkersThatFallAsleepButNotADeletedConsumer(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		ctx, stop := context.WithCancel(f.ctx)
		defer stop()
		for range 3 {
			go func() {
				_ = stream.New[int]("jobs").Work(ctx, f.store, "w", stream.WorkOptions{},
					func(context.Context, stream.Job[int]) error { return nil })
			}()
		}
		time.Sleep(2 * time.Minute)
		_, lines := f.deletes(undo.DeletesOptions{MinKeys: 1})
		require.Empty(t, lines)

		require.NoError(t, stream.DeleteConsumer(f.ctx, f.store, "jobs", "w"))
		_, lines = f.deletes(undo.DeletesOptions{MinKeys: 1})
		require.NotEmpty(t, lines)
	})
}
