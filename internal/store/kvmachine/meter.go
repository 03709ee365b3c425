package kvmachine

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// Meter charges the memory of a node's machines to a budget. It is safe for concurrent use.
type Meter struct {
	budget *memlimit.Budget
	// machines is the number of those that are open.
	machines atomic.Int64
	// caches is the memory of an engine that keeps its data on disk, and stored the size of that data.
	caches *memlimit.Claim
	stored atomic.Int64
	// moved adds up all changes. Changed is signaled whenever it passes a multiple of step.
	moved, step atomic.Int64
	// tight is the budget's data and history from which machines free compacted history at once.
	tight   atomic.Int64
	changed chan struct{}
	// overflow is called when the budget's data and history will exceed most. reported is its last argument.
	overflow       func(need int64)
	most, reported atomic.Int64
}

// NewMeter returns a meter. B-trees count as the budget's data, and other engines as the use of caches. A
// machine's tables count as data on a B-tree, and are drawn beside the caches otherwise. For overflow, see Watch.
func NewMeter(budget *memlimit.Budget, caches *memlimit.Claim, overflow func(need int64)) *Meter {
	return &Meter{budget: budget, caches: caches, overflow: overflow, changed: make(chan struct{}, 1)}
}

// Watch makes Changed report about every step bytes that are written or freed. From a usage of tight bytes,
// machines no longer free compacted history gradually. If a machine applies or loads so much that the usage will
// exceed most, it calls overflow with that usage, and again whenever that has grown by a quarter. Zeros turn all off.
func (t *Meter) Watch(step, tight, most int64) {
	t.most.Store(most)
	t.step.Store(step)
	t.tight.Store(tight)
}

// Changed returns the channel for Watch. It is for one receiver.
func (t *Meter) Changed() <-chan struct{} { return t.changed }

// Count adds a new machine to the meter, until the machine is closed.
func (t *Meter) Count(m *Machine) {
	m.metered.meter = t
	m.metered.counted.Store(true)
	t.machines.Add(1)
	if memory, ok := m.engine.(*btree.Engine); ok {
		m.metered.engine = memory
	}
	m.measureTables(btree.Memory{}) // An engine on disk has a state already.
}

func (t *Meter) add(live, history, moved int64) {
	t.budget.AddData(live, history)
	step, sum := t.step.Load(), t.moved.Add(moved)
	if step > 0 && sum/step != (sum-moved)/step {
		select {
		case t.changed <- struct{}{}:
		default:
		}
	}
}

func (t *Meter) isTight() bool {
	tight := t.tight.Load()
	live, history := t.budget.Data()
	return tight > 0 && live+history >= tight
}

// memoryEngine is a *btree.Engine, whose type is hidden for the same reason as that of an orderedSet.
type memoryEngine interface {
	Memory() btree.Memory
	Reclaim() (more bool)
	Size() (bytes uint64, settled bool)
}

// metered is a machine's part of a Meter. Written by the applier, read by any goroutine.
type metered struct {
	meter *Meter
	// counted is set while the machine is one of the meter's machines.
	counted atomic.Bool
	// windowMayShrink is set, before the machine is used, if its window for watches is in a bounded pool.
	windowMayShrink bool
	// engine is nil if the data is on disk. stored is then its size.
	engine                         memoryEngine
	live, history, retired, stored atomic.Int64
	// tables is drawn if the data is on disk, or else a part of live. records is the memory of leases and streams.
	tables, records atomic.Int64
}

// record passes the changes in the memory of a machine's engine and tables on to its meter.
func (d *metered) record(now btree.Memory, tables int64) {
	if d.meter == nil {
		return
	}
	if d.engine == nil {
		d.meter.budget.Draw(tables - d.tables.Swap(tables))
		return
	}
	d.tables.Store(tables)
	now.Live += tables
	live, history := now.Live-d.live.Swap(now.Live), now.History-d.history.Swap(now.History)
	retired := now.Retired - d.retired.Swap(now.Retired)
	d.meter.add(live, history, max(live, -live, history, -history, retired))
}

// measure updates the machine's meter. Calls must not overlap with an open batch.
func (m *Machine) measure() {
	d := &m.metered
	if d.meter == nil {
		return
	}
	if d.engine == nil {
		m.measureTables(btree.Memory{})
		m.measureCaches()
		return
	}
	// Small commits free little, so writes would be refused for history that is already compacted.
	for more := d.meter.isTight(); more; {
		more = d.engine.Reclaim()
	}
	now := d.engine.Memory()
	if _, settled := d.engine.Size(); settled && m.Compacted() == m.Revision() {
		// What is left was replaced by the newest revision. Only another write lets it be compacted, so it must
		// not be a reason to refuse one.
		now.History = 0
	}
	m.measureTables(now)
	d.meter.expect(0)
}

// measureTables records the memory of the tables together with that of the engine.
func (m *Machine) measureTables(engine btree.Memory) {
	m.metered.records.Store(m.leases.memory + int64(len(m.streams.byName))*streamBytes)
	m.metered.record(engine, m.tableMemory())
}

// measureCaches estimates the use of the caches from the size of the data, since a small store never fills them.
// Pebble's own figures would wait for the disk.
func (m *Machine) measureCaches() {
	t := m.metered.meter
	if t.caches.Full() {
		return
	}
	engine, ok := m.engine.(interface{ Size() (uint64, bool) })
	if !ok {
		return
	}
	size, _ := engine.Size()
	stored := t.stored.Add(int64(size) - m.metered.stored.Swap(int64(size)))
	t.caches.Use(memlimit.OfPebbleData(stored))
}

// MemoryOf returns the memory of a B-tree that a Meter counts, or zeros. Safe from any goroutine.
func MemoryOf(m *Machine) btree.Memory {
	d := &m.metered
	return btree.Memory{Live: d.live.Load(), History: d.history.Load(), Retired: d.retired.Load()}
}
