package memory

import (
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
)

// plan divides a memory limit. All sizes are in bytes, and 0 without a limit.
type plan struct {
	limits memlimit.Limits
	// total is the memory of the process, and heap the live data that its Go heap can hold.
	total, heap int64
	// What the budget's reservations leave of heap is divided into capacity, for the keys and the history of B-trees,
	// and buffers.
	capacity, buffers int64
	// data is the part of capacity that the current keys may take. The rest lets them be replaced and deleted.
	data int64
	// copies is the usage up to which workers may copy messages into keys. It is lower than data, so that a
	// backlog can't take the last memory from all other writers.
	copies int64
}

func planMemory(limits memlimit.Limits, drawn memlimit.Amount) *plan {
	p := &plan{limits: limits, total: limits.Total(), heap: limits.Heap()}
	free := limits.HeapBeside(drawn)
	p.buffers = min(max(free/10, 12<<20), free/3)
	p.capacity = free - p.buffers
	p.data = p.capacity - min(max(p.capacity/16, 8<<20), p.capacity/4)
	p.copies = p.data - p.data/10
	return p
}

// most returns the size of keys and history beyond which the process is likely to be killed.
func (p *plan) most() int64 { return p.capacity + p.buffers/2 }

// room returns how much history fits beside the current keys. Even a store that is too large for the limit has
// some, so that its values can be replaced.
func (p *plan) room(live int64) int64 { return max(p.capacity-live, (p.capacity-p.data)/2) }

// backlog returns the size of a buffer of entries or changes. The largest one always fits.
func (p *plan) backlog() int64 { return min(max(p.heap/16, 4<<20), 64<<20) }
