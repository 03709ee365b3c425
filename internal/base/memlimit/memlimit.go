package memlimit

import (
	"cmp"
	"math"
	"runtime/metrics"
	"strconv"
	"time"
)

// Interval is how often the limits are read again, since they can change while the process runs.
const Interval = 5 * time.Second

// Limits are the bounds on a process's memory, in bytes. 0 means none.
type Limits struct {
	// Process is the size at which the process is killed or throttled.
	Process int64
	// Go is the runtime's soft limit, GOMEMLIMIT.
	Go int64
	// GCPercent is GOGC. It is negative if that is off.
	GCPercent int64
}

// Find returns the current limits. A positive override replaces the cgroup's limit, and a negative one
// means no limits.
func Find(override int64) Limits {
	if override < 0 {
		return Limits{}
	}
	if override > 0 {
		override = addressable(override, strconv.IntSize)
	}
	samples := []metrics.Sample{{Name: "/gc/gomemlimit:bytes"}, {Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	l := Limits{Process: override, Go: int64(samples[0].Value.Uint64()), GCPercent: int64(samples[1].Value.Uint64())}
	if l.Go == math.MaxInt64 {
		l.Go = 0
	}
	if override == 0 {
		l.Process = Cgroup()
	} else if l.Go < l.withoutGarbage(override-override/8) {
		l.Go = 0 // The override says that there is more memory.
	}
	return l
}

// Total returns the memory of the whole process, or 0 if it is unlimited. GOMEMLIMIT is taken to be three
// quarters of it, as is usual.
func (l Limits) Total() int64 {
	implied := l.Go + min(l.Go/3, math.MaxInt64-l.Go)
	if l.Process == 0 || (l.Go > 0 && implied < l.Process) {
		return implied
	}
	return l.Process
}

// Heap returns how many bytes of live data the Go heap can hold, or 0 if that is unlimited.
func (l Limits) Heap() int64 { return l.HeapBeside(Amount{}) }

// HeapBeside returns what remains of Heap while others use an amount of memory. That is at least an eighth of it.
func (l Limits) HeapBeside(used Amount) int64 {
	return max(l.heap(used.Outside)-used.Heap, l.heap(0)/8)
}

// heap is Heap for a process that has some bytes outside the heap.
func (l Limits) heap(outside int64) int64 {
	process := cmp.Or(l.Process, l.Total())
	usable := process - process/8 - outside // GOMEMLIMIT is soft, and leaves out the kernel's share.
	if l.Go == 0 || l.Go > process {
		return l.withoutGarbage(usable)
	}
	return min(l.Go, usable)
}

// withoutGarbage returns the live part of a heap whose collector does not know the limit, and so lets the heap grow
// by GCPercent.
func (l Limits) withoutGarbage(heap int64) int64 {
	percent := l.GCPercent
	if percent < 0 {
		percent = 100 // The program collects by itself.
	}
	return heap / (100 + percent) * 100
}

// ForPebble returns the part of the free memory from which DefaultCache and DefaultMemTable follow.
func (l Limits) ForPebble(free int64) int64 {
	if cgoEnabled && l.Go > 0 {
		// Garbage may fill the heap up to GOMEMLIMIT, so Pebble and C's allocator must fit in the rest.
		return (free + 1) / 2
	}
	return free
}

// DefaultCache returns the default size of Pebble's caches in total bytes of memory. 0 means no limit.
func DefaultCache(total int64) int64 {
	const largest = 80 << 20
	if total == 0 {
		return largest
	}
	return min(max(total/8, 1<<20), largest)
}

// CacheGrowth returns how much the caches may grow beyond DefaultCache: to an eighth of total, or to a sixteenth of the
// machine if total is 0.
func CacheGrowth(total int64) int64 {
	const largest = math.MaxInt / 4 // A 32-bit process has little address space.
	return max(min(cmp.Or(total, machine()/2)/8, largest)-DefaultCache(total), 0)
}

// DefaultMemTable is DefaultCache for pebble.Options.MemTableBytes.
func DefaultMemTable(total, smallest int64) int64 {
	const largest = 8 << 20
	if total == 0 {
		return largest
	}
	return min(max(total/64, smallest), largest)
}

// OfPebble returns the memory of a busy Pebble database with the given sizes.
func OfPebble(cache, memTable int64) Amount {
	// The held commits take at most three times memTable on the heap, with their garbage.
	const held, memTables = 3, 4
	leaves := cache / 16
	engine := Amount{Heap: held*memTable + leaves, Outside: cache / 5 * 4}
	return engine.plusPebble(cache/5 - leaves + memTables*memTable)
}

// OfPebbleData returns the memory of data that was just written to Pebble. It is held, and in the batch of a fold,
// in the cache of values, and in a memtable and the block cache.
func OfPebbleData(bytes int64) Amount {
	return Amount{Heap: 2 * bytes, Outside: bytes}.plusPebble(2 * bytes)
}

// plusPebble adds bytes of blocks and memtables. Pebble gets them from C's allocator in a build with cgo.
func (a Amount) plusPebble(bytes int64) Amount {
	if cgoEnabled {
		a.Outside += bytes
	} else {
		a.Heap += bytes
	}
	return a
}
