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
	Fixed bool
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
	case use.Fixed:
		return ""
	case float64(use.Data) > diagnosis.LowMemory*float64(use.MaxData),
		// Default history takes at most half of the free memory, so only history that was asked for gets here.
		float64(use.History) > diagnosis.LowMemory*float64(use.MaxHistory):
		return "is low on memory: " + use.describe()
	}
	return ""
}

func (use Memory) describe() string {
	return fmt.Sprintf("the stores hold %d MiB of data and %d MiB of history, and the limit of %d MiB allows "+
		"%d MiB of data", use.Data>>20, use.History>>20, use.Limit>>20, use.MaxData>>20)
}
