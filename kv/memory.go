package kv

import (
	"cmp"
	"context"
	"errors"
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
//  1. It sizes its default caches and buffers from the limit (this file).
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
	// pebbleMemTables is about how many times the size of a memtable Pebble keeps on the heap.
	pebbleMemTables = 9
)

// processMeter counts the stores of all hosts, which share the limits of the process.
var processMeter = kvmachine.NewMeter(nil)

// memoryPlan divides a memory limit. All sizes are in bytes, and 0 without a limit.
type memoryPlan struct {
	// total is the memory of the process, and heap the live data that its Go heap can hold.
	total, heap int64
	// capacity is for the keys and the history of B-trees. The rest of heap is for buffers.
	capacity int64
	// data is the part of capacity that the current keys may take. The rest lets them be replaced and deleted.
	data int64
	// copies is the usage up to which workers may copy messages into keys. It is lower than data, so that a
	// backlog can't take the last memory from all other writers.
	copies int64
}

func planMemory(limits memlimit.Limits) *memoryPlan {
	p := &memoryPlan{total: limits.Total(), heap: limits.Heap()}
	p.capacity = p.heap - min(max(p.heap/10, 12<<20), p.heap/3)
	p.data = p.capacity - min(max(p.capacity/16, 8<<20), p.capacity/4)
	p.copies = p.data - p.data/10
	return p
}

// room returns how much history fits beside the current keys. Even a store that is too large for the limit has
// some, so that its values can be replaced.
func (p *memoryPlan) room(live int64) int64 { return max(p.capacity-live, (p.capacity-p.data)/2) }

// hostMemory is a host's memory limit and its use. It is safe for concurrent use.
type hostMemory struct {
	override int64
	inMemory bool // The engine is BTree.
	// cacheBytes and memTableBytes are Pebble's sizes, or 0 for its defaults.
	cacheBytes, memTableBytes int64
	// meter counts the host's stores, and counted all stores that share its limit.
	meter, counted *kvmachine.Meter
	plan           atomic.Pointer[memoryPlan]
	// proposed is the size of the entries that were admitted, and are not applied yet.
	proposed atomic.Int64
	// compactedAt is when the host last asked for a compaction to free memory, or nil.
	compactedAt atomic.Pointer[time.Time]
}

func newHostMemory(opts *HostOptions) *hostMemory {
	m := &hostMemory{override: opts.MemoryLimit, inMemory: opts.Engine == BTree, cacheBytes: opts.CacheBytes,
		meter: kvmachine.NewMeter(processMeter), counted: processMeter}
	if m.override != 0 {
		m.counted = m.meter
	}
	m.readLimits()
	if total := m.plan.Load().total; total > 0 {
		m.cacheBytes = cmp.Or(m.cacheBytes, memlimit.DefaultCache(total))
		m.memTableBytes = min(max(total/64, 1<<20), 8<<20)
	}
	return m
}

func (m *hostMemory) readLimits() {
	p := planMemory(memlimit.Find(m.override))
	m.plan.Store(p)
	m.meter.Watch(p.capacity/memorySteps, p.copies)
}

// backlog returns the size of a buffer of entries or changes. The largest one always fits.
func (p *memoryPlan) backlog() int64 { return min(max(p.heap/16, 4<<20), 64<<20) }

// sizeEngines fits the engines' caches and buffers to the limit, and has their memory counted.
func (m *hostMemory) sizeEngines(opts *EngineOptions) {
	opts.meter = m.meter
	opts.CacheBytes, opts.memTableBytes = m.cacheBytes, m.memTableBytes
	if p := m.plan.Load(); p.heap > 0 {
		opts.mergeBytes = p.heap / 16
		opts.watchBytes = int(p.backlog())
	}
}

// sizeBuffers lowers the default buffers of one of the host's groups to fit the limit. None of them refuses a
// write when it is full.
func (m *hostMemory) sizeBuffers(opts *node.GroupOptions, groups int) {
	p := m.plan.Load()
	if p.heap == 0 {
		return
	}
	backlog := uint64(p.backlog())
	opts.UnsyncedBytes = cmp.Or(opts.UnsyncedBytes, backlog)
	opts.UnappliedBytes = cmp.Or(opts.UnappliedBytes, backlog)
	opts.InflightBytes = cmp.Or(opts.InflightBytes, min(backlog, raft.DefaultMaxInflightBytes))
	tail := min(max(p.heap/32/int64(max(groups, 1)), 64<<10), ledger.DefaultTailBytes)
	opts.TailBytes = cmp.Or(opts.TailBytes, int(tail))
}

// report describes the memory for the metrics and health checks.
func (m *hostMemory) report() monitor.Memory {
	p := m.plan.Load()
	if !m.inMemory {
		// Garbage doubles what is on the heap, which includes a fifth of the caches.
		used := cmp.Or(m.cacheBytes, 80<<20)/5*6 + 2*pebbleMemTables*cmp.Or(m.memTableBytes, 8<<20)
		return monitor.Memory{Limit: p.total, Data: used, MaxData: p.total, Fixed: true}
	}
	live, history := m.counted.Usage()
	return monitor.Memory{Limit: p.total, Data: live, MaxData: p.data, History: history, MaxHistory: p.room(live),
		Full: p.data > 0 && (live >= p.data || (m.shortage().now == noPuts && !m.isCompacting()))}
}

// watchMemory keeps the stores' history within the memory, and their records of it up to date.
func (h *Host) watchMemory(ctx context.Context) error {
	timer := time.NewTimer(clock.UntilShared(memoryInterval))
	defer timer.Stop()
	watched := map[*Store]*storeMemory{}
	for readAt := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			timer.Reset(clock.UntilShared(memoryInterval))
		case <-h.memory.meter.Changed():
		}
		if time.Since(readAt) >= memlimit.Interval {
			h.memory.readLimits()
			readAt = time.Now()
		}
		open := make(map[*Store]*storeMemory, len(watched))
		for _, g := range h.Groups() {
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
