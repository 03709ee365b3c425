package serve

import (
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/kv"
)

// limitHeap tells the garbage collector about the node's memory limit, unless GOMEMLIMIT is set.
// Otherwise it lets garbage grow beyond that limit, and the kernel kills the process.
func limitHeap(opts *kv.HostOptions, log *slog.Logger) {
	limit := opts.MemoryLimit
	if limit <= 0 {
		limit = memlimit.Cgroup()
	}
	if limit == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	heap := limit / 4 * 3 // the limit is soft, and sockets and the program's code count too
	if opts.Engine == kv.Pebble {
		// Its caches are outside the heap. Those of the default size fit in the last quarter.
		heap = max(min(heap, limit/8*7-opts.CacheBytes), limit/4)
	}
	debug.SetMemoryLimit(heap)
	log.Debug("the heap is limited to fit the memory limit", "limit_bytes", limit, "heap_bytes", heap)
}
