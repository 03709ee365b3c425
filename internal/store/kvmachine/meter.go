package kvmachine

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// Meter adds up the memory of machines whose engine is the B-tree. It is safe for concurrent use.
type Meter struct {
	parent        *Meter
	live, history atomic.Int64
	// moved adds up all changes. Changed is signaled whenever it passes a multiple of step.
	moved, step atomic.Int64
	// tight is the parent's or the meter's own total from which machines free compacted history at once.
	tight   atomic.Int64
	changed chan struct{}
}

// NewMeter returns a meter. If parent is not nil, that counts the meter's machines too.
func NewMeter(parent *Meter) *Meter { return &Meter{parent: parent, changed: make(chan struct{}, 1)} }

// Usage returns the bytes of the current keys, and those of the history that is not freed yet.
func (t *Meter) Usage() (live, history int64) { return t.live.Load(), t.history.Load() }

// Watch makes Changed report about every step bytes that are written or freed. From a usage of tight bytes,
// machines no longer free compacted history gradually. Zeros turn both off.
func (t *Meter) Watch(step, tight int64) {
	t.step.Store(step)
	t.tight.Store(tight)
}

// Changed returns the channel for Watch. It is for one receiver.
func (t *Meter) Changed() <-chan struct{} { return t.changed }

// Count adds a new machine to the meter, until the machine is closed.
func (t *Meter) Count(m *Machine) {
	if engine, ok := m.engine.(*btree.Engine); ok {
		m.metered.meter, m.metered.engine = t, engine
	}
}

func (t *Meter) add(live, history, moved int64) {
	for each := t; each != nil; each = each.parent {
		each.live.Add(live)
		each.history.Add(history)
	}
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
	for each := t; each != nil && tight > 0; each = each.parent {
		if live, history := each.Usage(); live+history >= tight {
			return true
		}
	}
	return false
}

// metered is a machine's part of a Meter. Written by the applier, read by any goroutine.
type metered struct {
	meter                  *Meter
	engine                 *btree.Engine
	live, history, retired atomic.Int64
}

// record passes the changes of a machine's memory on to its meter.
func (d *metered) record(now btree.Memory) {
	if d.meter == nil {
		return
	}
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
	d.record(now)
}

// MemoryOf returns the memory of a machine that a Meter counts, or zeros. Safe from any goroutine.
func MemoryOf(m *Machine) btree.Memory {
	d := &m.metered
	return btree.Memory{Live: d.live.Load(), History: d.history.Load(), Retired: d.retired.Load()}
}
