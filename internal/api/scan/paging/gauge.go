package paging

import (
	"fmt"
	"runtime/debug"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// smallResult is the size up to which a result is not checked.
	smallResult = 8 << 20
	// reserve is what a larger one must leave free, for its next page, the program's code and the kernel.
	reserve = 12 << 20
	// slotBytes is about the size of an element in a result's slice, which is copied when it grows.
	slotBytes = 128
)

// Gauge ends a read that collects its whole result, before the process is killed for it. The zero value is ready for
// use.
//
// The result will belong to the caller, so no budget can tell when it is freed. Instead, a Gauge looks at the process.
// Only a cgroup's limit counts, because a process survives going beyond the others.
type Gauge struct {
	items, bytes int64
	// checked is bytes at the last check. The first one reads limit.
	checked, limit int64
}

// Add counts bytes of keys and values, and the items that they add to the result's slice, if it has one. It fails with
// model.ErrTooLarge if memory has run out.
func (g *Gauge) Add(items, bytes int) error {
	g.items += int64(items)
	g.bytes += int64(bytes + items*kvlimit.ItemOverheadBytes)
	if g.bytes <= smallResult || g.bytes-g.checked < pageBytes {
		return nil
	}
	if g.checked == 0 {
		g.limit = memlimit.Cgroup()
	}
	g.checked = g.bytes
	if g.fits() {
		return nil
	}
	debug.FreeOSMemory() // Garbage is no reason to refuse.
	if g.fits() {
		return nil
	}
	return &model.InvalidError{Field: "range", Err: model.ErrTooLarge, Problem: fmt.Sprintf(
		"the first %d MiB of the result fill the memory limit of %d MiB; select fewer keys, read them in smaller "+
			"pages, or raise the limit", g.bytes>>20, g.limit>>20)}
}

// Size returns the total size of some items' keys and values.
func Size(items []model.Item) (bytes int) {
	for i := range items {
		bytes += len(items[i].Key) + len(items[i].Value)
	}
	return bytes
}

func (g *Gauge) fits() bool {
	return g.limit == 0 || memlimit.Resident()+g.items*slotBytes+reserve < g.limit
}
