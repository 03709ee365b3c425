package memlimit

import (
	"sync"
	"sync/atomic"
)

// Amount is a number of bytes on the Go heap, and a number outside of it.
type Amount struct{ Heap, Outside int64 }

// Budget counts what draws from one memory limit. It refuses nothing itself, because a replica must apply every
// committed entry: writes are refused before they are proposed. It is safe for concurrent use.
type Budget struct {
	override int64
	// parent, if set, also counts everything that this budget counts.
	parent *Budget
	// loading is what snapshots take beyond the data while they are loaded.
	loading atomic.Int64
	// live and history are the data that is kept in memory.
	live, history atomic.Int64
	// heap and outside are what the claims use. heap includes tables, which Draw counts.
	heap, outside, tables atomic.Int64
	// claims is the number of claims, and reserved the sum of their sizes.
	claims, reserved atomic.Int64
	// claiming keeps two new claims from taking the same memory.
	claiming sync.Mutex
}

// process is the budget of all nodes that have no limit of their own.
var process Budget

// BudgetFor returns the process's budget if override is 0. Otherwise it returns a new part of that budget, with a limit
// of its own; see Find.
func BudgetFor(override int64) *Budget {
	if override == 0 {
		return &process
	}
	return &Budget{override: override, parent: &process}
}

// Limits reads the current limits, which takes some system calls.
func (b *Budget) Limits() Limits { return Find(b.override) }

// AddData counts a change in the memory of current keys and of history.
func (b *Budget) AddData(live, history int64) {
	for ; b != nil; b = b.parent {
		b.live.Add(live)
		b.history.Add(history)
	}
}

// AddLoading counts a change in the memory of snapshots that are being loaded, and returns their total. It is not part
// of Data, because writes must not be refused for a second copy that can be freed.
func (b *Budget) AddLoading(bytes int64) int64 {
	if b.parent != nil {
		b.parent.AddLoading(bytes)
	}
	return b.loading.Add(bytes)
}

// Data returns the bytes of the current keys, and those of the history that is not freed yet.
func (b *Budget) Data() (live, history int64) { return b.live.Load(), b.history.Load() }

// Draw counts a change in the heap that a store on disk holds beside its caches.
func (b *Budget) Draw(heap int64) {
	for ; b != nil; b = b.parent {
		b.heap.Add(heap)
		b.tables.Add(heap)
	}
}

// Tables returns what Draw has counted.
func (b *Budget) Tables() int64 { return b.tables.Load() }

// Drawn returns what the claims use now, and what Draw has counted. Data must fit beside it.
func (b *Budget) Drawn() Amount { return Amount{Heap: b.heap.Load(), Outside: b.outside.Load()} }

// Free returns what the data and the caches leave for brief allocations, but at least 1. It returns 0 unless the process
// would be killed at a limit. It takes some system calls.
func (b *Budget) Free() int64 {
	limits := b.Limits()
	if limits.Process == 0 {
		return 0
	}
	live, history := b.Data()
	const overhead = 28 << 20    // the program's code, the runtime, and a node's buffers
	margin := limits.Process / 8 // The heap's limit is soft, and leaves this much unused.
	return max(limits.HeapBeside(b.Drawn())+margin-overhead-live-history, 1)
}

// Claims returns the number of claims that are not released.
func (b *Budget) Claims() int { return int(b.claims.Load()) }

// Claim reserves memory for caches or buffers whose size is fixed from now on. size returns the most that they will
// use if they are sized for free bytes.
//
// free is total, less twice the data and the earlier claims, but at least 1. So claims that each take less than half
// of free stay within half of total together. Without a limit, total and free are 0.
func (b *Budget) Claim(total int64, size func(free int64) Amount) *Claim {
	b.claiming.Lock()
	defer b.claiming.Unlock()
	free := total
	if total > 0 {
		free = max(total-2*(b.reserved.Load()+b.live.Load()), 1)
	}
	c := &Claim{budget: b, size: size(free)}
	for each := b; each != nil; each = each.parent {
		each.claims.Add(1)
		each.reserved.Add(c.size.Heap + c.size.Outside)
	}
	return c
}

// Claim is a share of a Budget. Only the part that is in use is taken from the memory for data, so a cache that stays
// empty costs nothing. It is safe for concurrent use.
type Claim struct {
	size Amount
	full atomic.Bool

	mu     sync.Mutex
	budget *Budget // nil once released
	used   Amount
}

// Use raises the part that is in use to an amount, but not beyond the claim's size.
func (c *Claim) Use(amount Amount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(Amount{
		Heap:    min(max(amount.Heap, c.used.Heap), c.size.Heap),
		Outside: min(max(amount.Outside, c.used.Outside), c.size.Outside),
	})
	c.full.Store(c.used == c.size)
}

// Full reports whether Use has reached the claim's size, so that further calls would change nothing.
func (c *Claim) Full() bool { return c.full.Load() }

// Release returns the memory to the budget. Later calls of Use and Release have no effect.
func (c *Claim) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(Amount{})
	for ; c.budget != nil; c.budget = c.budget.parent {
		c.budget.claims.Add(-1)
		c.budget.reserved.Add(-c.size.Heap - c.size.Outside)
	}
}

// set changes the part that is in use. REQUIRES: mu.
func (c *Claim) set(used Amount) {
	for each := c.budget; each != nil; each = each.parent {
		each.heap.Add(used.Heap - c.used.Heap)
		each.outside.Add(used.Outside - c.used.Outside)
	}
	c.used = used
}
