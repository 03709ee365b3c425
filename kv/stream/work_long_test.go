//go:build long

package stream_test

import (
	"context"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// KVTEST_SEED sets the first of the seeds.
func TestWorkUnderRandomFaults(t *testing.T) {
	first := tier.Seed()
	if text := os.Getenv("KVTEST_SEED"); text != "" {
		var err error
		first, err = strconv.ParseUint(text, 10, 64)
		require.NoError(t, err)
	}
	t.Run("awake", func(t *testing.T) { workWithSeeds(t, first, 100, 0) })
	t.Run("sleeping", func(t *testing.T) { workWithSeeds(t, first, 50, shortSleep) })
}

func TestWorkPassesAMillionMessagesBehindASlowKey(t *testing.T) { passSlowKey(t, 1_000_000) }

func TestWorkLeavesALargeBacklogInTheStreamUntilAnotherKeyFollows(t *testing.T) {
	embedded(t, func(f fixture) {
		const size = 16 << 10
		padding := stream.Header("padding", strings.Repeat("x", size))
		for n := 0; n < 9000; n += 15 {
			f.enqueue(n, n+15, stream.Key("slow"), padding)
		}
		f.work(stream.WorkOptions{}, func(ctx context.Context, job intJob) error {
			if job.Value < 0 {
				return commitJob(ctx, job)
			}
			time.Sleep(2 * time.Second)
			return nil
		})
		time.Sleep(time.Second)
		require.Zero(f, f.countKeys("work/lane/"))

		f.enqueue(-1, 0, stream.Key("other"))
		time.Sleep(time.Second)
		require.Equal(f, []string{"-1"}, f.bodies("out"))
	})
}
