package monitor

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
)

// Memory describes a node's memory limit and what its engine uses, in bytes. The bounds are 0 without a limit.
type Memory struct {
	Limit int64
	// Data is the memory of the current keys, which may grow up to MaxData.
	Data, MaxData int64
	// History is the memory of old versions, which may grow up to MaxHistory.
	History, MaxHistory int64
	// Full is set while writes are refused.
	Full bool
	// Fixed is set if the data is on disk. Data is then the size of the caches and buffers.
	Fixed   bool
	Process ProcessMemory
}

// ProcessMemory is the memory of the whole process, including the program's own. The bounds are 0 without a limit.
type ProcessMemory struct {
	// Heap is the live part of the Go heap, and Resident all memory that no file backs.
	Heap, MaxHeap         int64
	Resident, MaxResident int64
}

// shortage says which bound the process has nearly reached, or returns "". The threshold is above that of the data,
// because garbage and the default history come close to it in normal use.
func (p ProcessMemory) shortage() string {
	const advice = "raise the memory limit, or lower the program's own use or the node's limit"
	switch {
	case p.MaxHeap > 0 && p.Heap > p.MaxHeap/10*9:
		return fmt.Sprintf("is low on memory: the whole process has a live heap of %d MiB, and its limit allows "+
			"%d MiB; %s", p.Heap>>20, p.MaxHeap>>20, advice)
	case p.MaxResident > 0 && p.Resident > p.MaxResident/10*9:
		return fmt.Sprintf("is low on memory: the whole process uses %d MiB of its limit of %d MiB; %s",
			p.Resident>>20, p.MaxResident>>20, advice)
	}
	return ""
}

func (m *Monitor) memory() Memory {
	if m.opts.Memory == nil {
		return Memory{}
	}
	return m.opts.Memory()
}

func memoryFull(m *Monitor) string {
	use := m.memory()
	if !use.Full {
		return ""
	}
	return "refuses writes that add data, for lack of memory: " + use.describe()
}

func memoryLow(m *Monitor) string {
	use := m.memory()
	switch {
	case use.Limit == 0 || use.Full:
		return ""
	case use.Fixed && float64(use.Data) > diagnosis.LowMemory*float64(use.MaxData):
		return fmt.Sprintf("is low on memory: Pebble's caches and buffers can take %d MiB of the limit of %d MiB; "+
			"lower cache_bytes", use.Data>>20, use.Limit>>20)
	case use.Fixed: // The next case is for B-trees.
	case float64(use.Data) > diagnosis.LowMemory*float64(use.MaxData),
		// Default history takes at most half of the free memory, so only history that was asked for gets here.
		float64(use.History) > diagnosis.LowMemory*float64(use.MaxHistory):
		return "is low on memory: " + use.describe()
	}
	return use.Process.shortage()
}

func (use Memory) describe() string {
	return fmt.Sprintf("the stores hold %d MiB of data and %d MiB of history, and the limit of %d MiB allows "+
		"%d MiB of data", use.Data>>20, use.History>>20, use.Limit>>20, use.MaxData>>20)
}
