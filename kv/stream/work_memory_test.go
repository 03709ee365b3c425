package stream_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// inSmallContainer runs a test on an embedded store with a memory limit of 32 MiB.
func inSmallContainer(t *testing.T, test func(fixture)) {
	synctest.Test(t, func(t *testing.T) {
		limit := func(_ int, opts *kv.HostOptions) { opts.MemoryLimit = 32 << 20 }
		test(fixture{t, t.Context(), kvtest.NewWith(t, 1, kvtest.Options{Configure: limit}).Store(0)})
	})
}

func liveHeap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestWorkersReadAheadWithinTheMemoryLimit(t *testing.T) {
	inSmallContainer(t, func(f fixture) {
		const consumers, size, backlog = 8, 16 << 10, 12 << 20
		padding := stream.Header("padding", strings.Repeat("x", size))
		for n := 0; n < backlog/size; n += 8 {
			f.enqueue(n, n+8, padding)
		}
		before := liveHeap()
		for i := range consumers {
			opts := stream.WorkOptions{Logger: quiet, Concurrency: 2, StopTimeout: 1}
			f.background(func(ctx context.Context) error {
				return ints.Work(ctx, f.db, fmt.Sprint("c", i), opts, untilCanceled)
			})
		}
		time.Sleep(time.Second)
		require.Less(f, liveHeap()-before, int64(consumers*backlog/3))
	})
}

func TestLargeJobsKeepNoHandlerIdleUnderAMemoryLimit(t *testing.T) {
	inSmallContainer(t, func(f fixture) {
		padding := stream.Header("padding", strings.Repeat("x", 16<<10))
		for n := 0; n < 400; n += 8 {
			f.enqueue(n, n+8, padding)
		}
		var running atomic.Int64
		f.work(stream.WorkOptions{Concurrency: 300, StopTimeout: 1}, func(ctx context.Context, job intJob) error {
			running.Add(1)
			return untilCanceled(ctx, job)
		})
		time.Sleep(time.Second)
		require.EqualValues(f, 300, running.Load())
	})
}
