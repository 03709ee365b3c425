package stream_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestWorkFitsTheSmallestEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		small := func(_ int, o *kv.HostOptions) { o.Groups[0].SegmentSize = 64 << 10 }
		f := fixture{t, t.Context(), kvtest.NewWith(t, 1, kvtest.Options{Configure: small}).Store(0)}
		f.enqueue(0, 1, stream.Header("large", strings.Repeat("x", 16_000)))
		for range 20 {
			f.enqueue(1, 201)
		}
		for range 3 {
			f.work(stream.WorkOptions{MaxAttempts: 1}, func(_ context.Context, job intJob) error {
				if job.Value%50 == 0 {
					return errors.New(strings.Repeat("e", 5000))
				}
				return nil
			})
		}
		f.await(caughtUp)
		require.Len(f, f.deadJobs(), 81)
	})
}

func TestWorkLeavesRoomBesideItsClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		small := func(_ int, o *kv.HostOptions) { o.Groups[0].SegmentSize = 64 << 10 }
		f := fixture{t, t.Context(), kvtest.NewWith(t, 1, kvtest.Options{Configure: small}).Store(0)}
		for i := range 6 {
			f.enqueue(200*i, 200*(i+1))
		}
		release := time.Now().Add(20 * time.Second)
		f.work(stream.WorkOptions{Concurrency: 1200, MaxAttempts: 1}, func(_ context.Context, job intJob) error {
			time.Sleep(100 * time.Millisecond)
			if job.Value == 0 {
				return errors.New(strings.Repeat("e", 5000))
			}
			time.Sleep(time.Until(release))
			return nil
		})
		time.Sleep(10 * time.Second)
		dead := f.deadJobs()
		time.Sleep(time.Until(release))
		f.await(caughtUp)
		require.Len(f, dead, 1, "while the other handlers run")
	})
}
