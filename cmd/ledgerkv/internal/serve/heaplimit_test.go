package serve

import (
	"log/slog"
	"math"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestTheHeapFollowsTheContainersLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	limits := []int64{1 << 30, 4 << 30, 256 << 20, 0}
	besidePebble := min(144<<20, 224<<20-memlimit.OfPebble(80<<20, 8<<20).Outside) // The second is less with cgo.
	for name, test := range map[string]struct {
		opts  kv.HostOptions
		heaps []int64
	}{
		"btree":      {kv.HostOptions{Engine: kv.BTree}, []int64{768 << 20, 3 << 30, 192 << 20, math.MaxInt64}},
		"pebble":     {kv.HostOptions{Engine: kv.Pebble}, []int64{768 << 20, 3 << 30, besidePebble, math.MaxInt64}},
		"configured": {kv.HostOptions{MemoryLimit: 4 << 30}, []int64{3 << 30, 3 << 30, 3 << 30, 3 << 30}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var cgroup atomic.Int64
			cgroup.Store(limits[0])
			stop := limitHeap(&test.opts, cgroup.Load, slog.New(slog.DiscardHandler))
			defer stop()
			for i, limit := range limits {
				cgroup.Store(limit)
				time.Sleep(2 * memlimit.Interval)
				require.Equal(t, test.heaps[i], debug.SetMemoryLimit(-1), "%s with a limit of %d", name, limit)
			}
		})
	}
}
