package stream_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func TestCommittedJobsNeedNoReports(t *testing.T) {
	both(t, func(f fixture) {
		const jobs = 400
		f.enqueue(0, jobs)
		f.work(stream.WorkOptions{Concurrency: 1}, func(ctx context.Context, job intJob) error {
			time.Sleep(2 * time.Millisecond)
			return commitJob(ctx, job)
		})
		f.awaitDrained()
		r, err := f.db.Range(f.ctx, kv.RangeOptions{Prefix: []byte("@consumers/in@c/work/live/report")})
		require.NoError(f, err)
		require.Len(f, r.Items, 1)
		require.Less(f, int(r.Items[0].Version), jobs/10, "reports")
	})
}
