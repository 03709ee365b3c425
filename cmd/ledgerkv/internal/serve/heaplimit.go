package serve

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/kv"
)

// LimitCommandHeap is limitHeap for any command, since some load a whole store. A server sets its own limit later.
func LimitCommandHeap() {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(heapLimit(memlimit.Cgroup(), 0))
	}
}

// limitHeap tells the garbage collector about the node's memory limit, unless GOMEMLIMIT is set.
// Otherwise it lets garbage grow beyond that limit, and the kernel kills the process. cgroup returns the
// container's limit, which limitHeap follows until stop is called.
func limitHeap(opts *kv.HostOptions, cgroup func() int64, log *slog.Logger) (stop func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	read := cgroup
	if configured := opts.MemoryLimit; configured > 0 {
		read = func() int64 { return configured }
	}
	limit := read()
	var outside int64
	if opts.Engine == kv.Pebble {
		cache := cmp.Or(opts.CacheBytes, memlimit.DefaultCache(limit)) // It keeps this size when the limit changes.
		outside = max(cache, memlimit.OfPebble(cache, memlimit.DefaultMemTable(limit, 1<<20)).Outside)
	}
	debug.SetMemoryLimit(heapLimit(limit, outside))
	log.Debug("the heap follows the memory limit", "limit_bytes", limit, "heap_bytes", heapLimit(limit, outside))

	ctx, cancel := context.WithCancel(context.Background())
	var follower sync.WaitGroup
	follower.Go(func() {
		for clock.Sleep(ctx, clock.UntilShared(memlimit.Interval)) == nil {
			if now := read(); now != limit {
				limit = now
				debug.SetMemoryLimit(heapLimit(limit, outside))
				log.Info("the memory limit has changed", "limit_bytes", limit)
			}
		}
	})
	return func() {
		cancel()
		follower.Wait()
	}
}

// heapLimit returns GOMEMLIMIT for a memory limit, which is 0 if there is none. outside is the memory to leave
// for Pebble beside the heap: its caches, and with cgo its memtables. The default caches fit in the last quarter.
func heapLimit(limit, outside int64) int64 {
	if limit == 0 {
		return math.MaxInt64
	}
	heap := limit / 4 * 3 // the limit is soft, and sockets and the program's code count too
	return max(min(heap, limit/8*7-outside), limit/4)
}
