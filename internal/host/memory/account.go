package memory

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// MinLimit is the lowest memory limit of a host, in bytes.
const MinLimit = 32 << 20

// Options are the settings of an Account.
type Options struct {
	// Node is the name of the host's node.
	Node node.NodeID
	// MemoryLimit and CacheBytes are those of kv.HostOptions.
	MemoryLimit, CacheBytes int64
	// InMemory is set if the engine is a B-tree.
	InMemory bool
	Log      *slog.Logger
}

// Account is a host's memory limit and its use. It is safe for concurrent use.
type Account struct {
	self node.NodeID
	log  *slog.Logger
	// limit is Options.MemoryLimit.
	limit    int64
	inMemory bool // The engine is BTree.
	// cacheBytes, cacheGrowthBytes and memTableBytes are Pebble's sizes.
	cacheBytes, cacheGrowthBytes, memTableBytes int64
	// budget counts all hosts that share the limit. This one has a reservation, and meter charges its stores.
	budget      *memlimit.Budget
	reservation *memlimit.Claim
	meter       *kvmachine.Meter
	// tails is the memory for the newest entries of the groups' logs. Each may use tailBytes.
	tails     *memlimit.Pool
	tailBytes int64
	// rank is the number of those hosts when this one was created, including itself.
	rank int64
	plan atomic.Pointer[plan]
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

// Reserve takes the host's share of the memory. The caller must call Release.
func Reserve(opts Options) *Account {
	a := &Account{
		self: opts.Node, log: opts.Log, limit: opts.MemoryLimit, inMemory: opts.InMemory,
		budget: memlimit.BudgetFor(opts.MemoryLimit),
	}
	limits := a.readLimits()
	a.reservation = a.budget.Claim(limits.Total(), func(free int64) memlimit.Amount {
		a.rank = int64(a.budget.Claims() + 1)
		if a.inMemory {
			return memlimit.Amount{}
		}
		a.cacheBytes = cmp.Or(opts.CacheBytes, memlimit.DefaultCache(limits.ForPebble(free)))
		// The first host keeps memtables that are large enough to be fast, however small the limit is.
		a.memTableBytes = memlimit.DefaultMemTable(limits.ForPebble(free), max(1<<20/a.rank, 256<<10))
		if opts.CacheBytes == 0 {
			a.cacheGrowthBytes = memlimit.CacheGrowth(free) / a.rank
		}
		amount := memlimit.OfPebble(a.cacheBytes, a.memTableBytes)
		amount.Outside += a.cacheGrowthBytes
		return amount
	})
	a.meter = kvmachine.NewMeter(a.budget, a.reservation, a.logOverflow)
	a.replan(limits)
	a.sizeTails()
	return a
}

// Release returns the host's share to the process's other hosts. Close the engines first, because they still use it.
func (a *Account) Release() { a.reservation.Release() }

// Heap returns how much live data the host's Go heap can hold, in bytes, or 0 if there is no limit.
func (a *Account) Heap() int64 { return a.plan.Load().heap }

// logOverflow says what limit would hold need bytes of data and history.
func (a *Account) logOverflow(need int64) {
	p := a.plan.Load()
	enough := int64(float64(p.total) * float64(need) / float64(max(p.data, 1)))
	a.log.Warn(fmt.Sprintf("the stores need at least %d MiB, but the memory limit of %d MiB leaves them %d MiB, so the "+
		"process may be killed; raise the limit to about %d MiB, or use the engine pebble",
		need>>20, p.total>>20, p.capacity>>20, enough>>20), "needed_bytes", need, "suggested_memory_limit", enough)
}

// readLimits returns the host's current limits, and looks at the whole process.
func (a *Account) readLimits() memlimit.Limits {
	own := a.budget.Limits()
	process := processMemory{limits: own}
	if a.limit > 0 {
		process.limits = memlimit.Find(0)
	}
	if process.limits.Total() > 0 {
		process.resident = memlimit.Resident()
	}
	a.process.Store(&process)
	return own
}

// replan divides what the budget's reservations now leave of the limits.
func (a *Account) replan(limits memlimit.Limits) {
	p := planMemory(limits, a.budget.Drawn())
	a.plan.Store(p)
	if a.inMemory {
		a.meter.Watch(p.capacity/memorySteps, p.copies, p.most())
	} else {
		a.meter.Watch(0, p.copies, 0)
	}
}

// cachesCannotGrow reports whether the host is on Pebble, and the process's B-trees hold the memory that its caches
// would still take. Once the caches are full, more data costs no memory.
func (a *Account) cachesCannotGrow() bool {
	live, _ := a.budget.Data()
	if a.inMemory || live == 0 || a.reservation.Full() {
		return false
	}
	p := planMemory(a.plan.Load().limits, a.budget.Drawn()) // The caches can fill between two plans.
	return p.heap > 0 && live >= p.most()
}

// RoomInsteadOf returns the memory for a store that takes the place of one with held bytes, or 0 if there is no limit.
func (a *Account) RoomInsteadOf(held int64) uint64 {
	p := a.plan.Load()
	if !a.inMemory || p.capacity == 0 {
		return 0
	}
	live, _ := a.budget.Data()
	return uint64(max(held+max(p.capacity-live, 0), 1)) // A node above its limit can still have what it has now.
}
