package memory

import (
	"cmp"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
)

// peakMemTables is about how many times the size of a memtable Pebble briefly has on the heap beyond its reservation.
const peakMemTables = 2

// Report describes the memory for the metrics and health checks.
func (a *Account) Report() monitor.Memory {
	use, process := a.reportEngine(), a.process.Load()
	use.Process = monitor.ProcessMemory{
		Heap: memlimit.LiveHeap(), MaxHeap: process.limits.Heap(),
		Resident: process.resident, MaxResident: cmp.Or(process.limits.Process, process.limits.Total()),
	}
	return use
}

func (a *Account) reportEngine() monitor.Memory {
	p := a.plan.Load()
	if !a.inMemory {
		reserved := memlimit.OfPebble(a.cacheBytes, a.memTableBytes)
		heap := reserved.Heap + peakMemTables*a.memTableBytes
		used := reserved.Outside + a.cacheGrowthBytes + 2*heap // Garbage doubles what is on the heap.
		return monitor.Memory{Limit: p.total, Data: used, MaxData: p.total, Fixed: true}
	}
	live, history := a.budget.Data()
	return monitor.Memory{Limit: p.total, Data: live, MaxData: p.data, History: history, MaxHistory: p.room(live),
		Full: p.data > 0 && (live >= p.data || (a.shortage().now == noPuts && !a.isCompacting()))}
}
