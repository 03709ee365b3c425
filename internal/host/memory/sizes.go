package memory

import (
	"cmp"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxWindowBytes is the most that a store keeps of its newest changes for watches.
const maxWindowBytes = 16 << 20

// SizeEngines fits the engines' caches and buffers to the limit, and has their memory counted.
func (a *Account) SizeEngines(opts *engines.Options) {
	opts.Meter = a.meter
	opts.CacheBytes = a.cacheBytes
	opts.MemTableBytes = a.memTableBytes
	opts.CacheGrowthBytes = a.cacheGrowthBytes
	// Without a limit, no watch loses its unread changes to other stores, because Compact may have left no other copy.
	window, allWindows := int64(maxWindowBytes), int64(memlimit.Unbounded)
	if p := a.plan.Load(); p.heap > 0 {
		opts.MergeBytes = p.heap / 16
		window = min(p.backlog(), window)
		if a.rank > 1 {
			window = min(max(p.heap/16/a.rank, 1<<20), window)
		}
		allWindows = max(p.heap/16/a.rank, 2*window) // One store never has to give up a part of its window.
	}
	opts.WatchBytes = int(window)
	opts.Watches = memlimit.NewPool(window, allWindows)
}

// SizeBuffers lowers the default buffers of one of the host's groups to fit the limit. None of them refuses a
// write when it is full.
func (a *Account) SizeBuffers(opts *node.GroupOptions) {
	p := a.plan.Load()
	if p.heap == 0 {
		return
	}
	backlog := uint64(p.backlog())
	opts.UnsyncedBytes = cmp.Or(opts.UnsyncedBytes, backlog)
	opts.UnappliedBytes = cmp.Or(opts.UnappliedBytes, backlog)
	opts.InflightBytes = cmp.Or(opts.InflightBytes, min(backlog, raft.DefaultMaxInflightBytes))
}

// sizeTails divides the memory for the newest entries of the host's logs.
func (a *Account) sizeTails() {
	all := int64(8 * ledger.DefaultTailBytes)
	if heap := a.plan.Load().heap; heap > 0 {
		all = heap / 32 / a.rank
	}
	a.tailBytes = min(max(all, 64<<10), ledger.DefaultTailBytes)
	all = max(all, 2*a.tailBytes) // One log never has to give up a part of its tail, or its spare buffers.
	a.tails = memlimit.NewPool(all, all)
}

// ShareTail has a group's log take its default cache from the host's pool, unless it does so already.
func (a *Account) ShareTail(group *replica.Group) {
	group.Ledger().ShareTail(int(a.tailBytes), a.tails.Join)
}
