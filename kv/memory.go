package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A host lives within its memory limit (docs/operations/memory.md) in four ways:
//
//  1. It sizes its default caches and buffers from what the process's other hosts leave of the limit (this file).
//  2. It compacts default history that does not fit (memory_history.go).
//  3. It refuses to propose writes that would fill the limit (memory_admit.go). Committed entries are always
//     applied, because the state must stay a function of the log.
//  4. It records in its stores that it is short of memory, so that the other members refuse too
//     (memory_shared.go).

const (
	minMemoryLimit = 32 << 20
	// memoryInterval is the longest time between two checks of the stores' memory.
	memoryInterval = time.Second
	// memorySteps is how many checks there are while the stores write as much as their memory holds.
	memorySteps = 256
	// peakMemTables is about how many times the size of a memtable Pebble briefly has on the heap beyond its claim.
	peakMemTables = 2
	// maxWindowBytes is the most that a store keeps of its newest changes for watches.
	maxWindowBytes = 16 << 20
)

// memoryPlan divides a memory limit. All sizes are in bytes, and 0 without a limit.
type memoryPlan struct {
	limits memlimit.Limits
	// total is the memory of the process, and heap the live data that its Go heap can hold.
	total, heap int64
	// What the budget's claims leave of heap is divided into capacity, for the keys and the history of B-trees,
	// and buffers.
	capacity, buffers int64
	// data is the part of capacity that the current keys may take. The rest lets them be replaced and deleted.
	data int64
	// copies is the usage up to which workers may copy messages into keys. It is lower than data, so that a
	// backlog can't take the last memory from all other writers.
	copies int64
}

func planMemory(limits memlimit.Limits, drawn memlimit.Amount) *memoryPlan {
	p := &memoryPlan{limits: limits, total: limits.Total(), heap: limits.Heap()}
	free := limits.HeapBeside(drawn)
	p.buffers = min(max(free/10, 12<<20), free/3)
	p.capacity = free - p.buffers
	p.data = p.capacity - min(max(p.capacity/16, 8<<20), p.capacity/4)
	p.copies = p.data - p.data/10
	return p
}

// most returns the size of keys and history beyond which the process is likely to be killed.
func (p *memoryPlan) most() int64 { return p.capacity + p.buffers/2 }

// room returns how much history fits beside the current keys. Even a store that is too large for the limit has
// some, so that its values can be replaced.
func (p *memoryPlan) room(live int64) int64 { return max(p.capacity-live, (p.capacity-p.data)/2) }

// hostMemory is a host's memory limit and its use. It is safe for concurrent use.
type hostMemory struct {
	inMemory bool // The engine is BTree.
	// cacheBytes, cacheGrowthBytes and memTableBytes are Pebble's sizes.
	cacheBytes, cacheGrowthBytes, memTableBytes int64
	// budget counts all hosts that share the limit. This one has claim on it, and meter charges its stores to it.
	budget *memlimit.Budget
	claim  *memlimit.Claim
	meter  *kvmachine.Meter
	// tails is the memory for the newest entries of the groups' logs. Each may use tailBytes.
	tails     *memlimit.Pool
	tailBytes int64
	// rank is the number of those hosts when this one was created, including itself.
	rank int64
	plan atomic.Pointer[memoryPlan]
	// process is the last look at the whole process.
	process atomic.Pointer[processMemory]
	// proposed is the size of the entries that were admitted, and are not applied yet.
	proposed atomic.Int64
	// compactedAt is when the host last asked for a compaction to free memory, or nil.
	compactedAt atomic.Pointer[time.Time]
}

// processMemory has the limits of the whole process, which a host's own limit does not change, and its resident bytes.
type processMemory struct {
	limits   memlimit.Limits
	resident int64
}

// newHostMemory claims the host's share of the memory. The caller must release hostMemory.claim.
func newHostMemory(opts *HostOptions, log *slog.Logger) *hostMemory {
	m := &hostMemory{inMemory: opts.Engine == BTree, budget: memlimit.BudgetFor(opts.MemoryLimit)}
	limits := m.readLimits(opts.MemoryLimit)
	m.claim = m.budget.Claim(limits.Total(), func(free int64) memlimit.Amount {
		m.rank = int64(m.budget.Claims() + 1)
		if m.inMemory {
			return memlimit.Amount{}
		}
		m.cacheBytes = cmp.Or(opts.CacheBytes, memlimit.DefaultCache(free))
		// The first host keeps memtables that are large enough to be fast, however small the limit is.
		m.memTableBytes = memlimit.DefaultMemTable(free, max(1<<20/m.rank, 256<<10))
		if opts.CacheBytes == 0 {
			m.cacheGrowthBytes = memlimit.CacheGrowth(free) / m.rank
		}
		amount := memlimit.OfPebble(m.cacheBytes, m.memTableBytes)
		amount.Outside += m.cacheGrowthBytes
		return amount
	})
	m.meter = kvmachine.NewMeter(m.budget, m.claim, func(need int64) { m.logOverflow(log, need) })
	m.replan(limits)
	m.sizeTails()
	return m
}

// logOverflow says what limit would hold need bytes of data and history.
func (m *hostMemory) logOverflow(log *slog.Logger, need int64) {
	p := m.plan.Load()
	enough := int64(float64(p.total) * float64(need) / float64(max(p.data, 1)))
	log.Warn(fmt.Sprintf("the stores need at least %d MiB, but the memory limit of %d MiB leaves them %d MiB, so the "+
		"process may be killed; raise the limit to about %d MiB, or use the engine pebble",
		need>>20, p.total>>20, p.capacity>>20, enough>>20), "needed_bytes", need, "suggested_memory_limit", enough)
}

// readLimits returns the host's current limits, and looks at the whole process.
func (m *hostMemory) readLimits(override int64) memlimit.Limits {
	own := m.budget.Limits()
	process := processMemory{limits: own}
	if override > 0 {
		process.limits = memlimit.Find(0)
	}
	if process.limits.Total() > 0 {
		process.resident = memlimit.Resident()
	}
	m.process.Store(&process)
	return own
}

// replan divides what the budget's claims now leave of the limits.
func (m *hostMemory) replan(limits memlimit.Limits) {
	p := planMemory(limits, m.budget.Drawn())
	m.plan.Store(p)
	if m.inMemory {
		m.meter.Watch(p.capacity/memorySteps, p.copies, p.most())
	} else {
		m.meter.Watch(0, p.copies, 0)
	}
}

// cachesCannotGrow reports whether the host is on Pebble, and the process's B-trees hold the memory that its caches
// would still take. Once the caches are full, more data costs no memory.
func (m *hostMemory) cachesCannotGrow() bool {
	live, _ := m.budget.Data()
	if m.inMemory || live == 0 || m.claim.Full() {
		return false
	}
	p := planMemory(m.plan.Load().limits, m.budget.Drawn()) // The caches can fill between two plans.
	return p.heap > 0 && live >= p.most()
}

// backlog returns the size of a buffer of entries or changes. The largest one always fits.
func (p *memoryPlan) backlog() int64 { return min(max(p.heap/16, 4<<20), 64<<20) }

// sizeEngines fits the engines' caches and buffers to the limit, and has their memory counted.
func (m *hostMemory) sizeEngines(opts *EngineOptions) {
	opts.meter = m.meter
	opts.CacheBytes, opts.memTableBytes = m.cacheBytes, m.memTableBytes
	opts.cacheGrowthBytes = m.cacheGrowthBytes
	// Without a limit, no watch loses its unread changes to other stores, because Compact may have left no other copy.
	window, allWindows := int64(maxWindowBytes), int64(memlimit.Unbounded)
	if p := m.plan.Load(); p.heap > 0 {
		opts.mergeBytes = p.heap / 16
		window = min(p.backlog(), window)
		if m.rank > 1 {
			window = min(max(p.heap/16/m.rank, 1<<20), window)
		}
		allWindows = max(p.heap/16/m.rank, 2*window) // One store never has to give up a part of its window.
	}
	opts.watchBytes = int(window)
	opts.watches = memlimit.NewPool(window, allWindows)
}

// sizeBuffers lowers the default buffers of one of the host's groups to fit the limit. None of them refuses a
// write when it is full.
func (m *hostMemory) sizeBuffers(opts *node.GroupOptions) {
	p := m.plan.Load()
	if p.heap == 0 {
		return
	}
	backlog := uint64(p.backlog())
	opts.UnsyncedBytes = cmp.Or(opts.UnsyncedBytes, backlog)
	opts.UnappliedBytes = cmp.Or(opts.UnappliedBytes, backlog)
	opts.InflightBytes = cmp.Or(opts.InflightBytes, min(backlog, raft.DefaultMaxInflightBytes))
}

// sizeTails divides the memory for the newest entries of the host's logs.
func (m *hostMemory) sizeTails() {
	all := int64(8 * ledger.DefaultTailBytes)
	if heap := m.plan.Load().heap; heap > 0 {
		all = heap / 32 / m.rank
	}
	m.tailBytes = min(max(all, 64<<10), ledger.DefaultTailBytes)
	all = max(all, 2*m.tailBytes) // One log never has to give up a part of its tail, or its spare buffers.
	m.tails = memlimit.NewPool(all, all)
}

// shareTail has a group's log take its default cache from the host's pool, unless it does so already.
func (m *hostMemory) shareTail(group *node.Group) {
	group.Ledger().ShareTail(int(m.tailBytes), m.tails.Join)
}

// report describes the memory for the metrics and health checks.
func (m *hostMemory) report() monitor.Memory {
	use, process := m.reportEngine(), m.process.Load()
	use.Process = monitor.ProcessMemory{
		Heap: memlimit.LiveHeap(), MaxHeap: process.limits.Heap(),
		Resident: process.resident, MaxResident: cmp.Or(process.limits.Process, process.limits.Total()),
	}
	return use
}

func (m *hostMemory) reportEngine() monitor.Memory {
	p := m.plan.Load()
	if !m.inMemory {
		claimed := memlimit.OfPebble(m.cacheBytes, m.memTableBytes)
		heap := claimed.Heap + peakMemTables*m.memTableBytes
		used := claimed.Outside + m.cacheGrowthBytes + 2*heap // Garbage doubles what is on the heap.
		return monitor.Memory{Limit: p.total, Data: used, MaxData: p.total, Fixed: true}
	}
	live, history := m.budget.Data()
	return monitor.Memory{Limit: p.total, Data: live, MaxData: p.data, History: history, MaxHistory: p.room(live),
		Full: p.data > 0 && (live >= p.data || (m.shortage().now == noPuts && !m.isCompacting()))}
}

// watchMemory keeps the stores' history within the memory, and their records of it up to date.
func (h *Host) watchMemory(ctx context.Context) error {
	timer := time.NewTimer(clock.UntilShared(memoryInterval))
	defer timer.Stop()
	watched := map[*Store]*storeMemory{}
	limits := h.memory.readLimits(h.opts.MemoryLimit)
	for readAt := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			timer.Reset(clock.UntilShared(memoryInterval))
		case <-h.memory.meter.Changed():
		}
		if time.Since(readAt) >= memlimit.Interval {
			limits = h.memory.readLimits(h.opts.MemoryLimit)
			readAt = time.Now()
		}
		h.memory.replan(limits)
		open := make(map[*Store]*storeMemory, len(watched))
		for _, g := range h.Groups() {
			if g.Group != nil {
				h.memory.shareTail(g.Group) // A repair opens the log anew.
			}
			if g.Store == nil || isDropped(g.Group) || errors.Is(g.Store.group.Serving(), node.ErrNotAdmitted) {
				continue
			}
			w := watched[g.Store]
			if w == nil {
				w = &storeMemory{store: g.Store}
			}
			open[g.Store] = w
			w.trimHistory(ctx)
			w.recordShortage(ctx)
			w.endPassingShortages(ctx)
			w.endDepartedShortages(ctx)
		}
		watched = open
	}
}

// storeMemory is what watchMemory remembers of a store.
type storeMemory struct {
	store *Store
	// marks are of machine, oldest first.
	machine *kvmachine.Machine
	marks   []memoryMark
	// The last proposals. Each is repeated after memoryRetry if it has had no effect.
	compaction Revision
	shortage   shortageRecord
	// compactedAt and recordedAt are their times.
	compactedAt, recordedAt time.Time
	// passingSince is since when a member has had a shortage that a compaction would end, or zero.
	passingSince time.Time
	// departedAt is when the leader last looked for the records of departed members.
	departedAt time.Time
	// loggedAt is when a compaction was last logged.
	loggedAt time.Time
}

const memoryRetry = 200 * time.Millisecond

// propose submits an entry without waiting, so that a store without a leader does not delay the others.
func (w *storeMemory) propose(ctx context.Context, entry []byte) {
	_, _ = w.store.group.Append(ctx, node.AppendOptions{Forward: true, Async: true}, entry) // A failure is retried.
}
