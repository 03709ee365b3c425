package stream_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestAPanicInBackoffIsTheErrorOfWork(t *testing.T) {
	both(t, func(f fixture) {
		f.enqueue(0, 1)
		opts := stream.WorkOptions{Logger: quiet, Backoff: func(int) time.Duration { panic("no pause") }}
		err := ints.Work(f.ctx, f.db, "c", opts, func(context.Context, intJob) error { return errBroken })
		require.ErrorContains(f, err, "panic: no pause")
	})
}
