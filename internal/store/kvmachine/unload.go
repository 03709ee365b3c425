package kvmachine

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// A machine is unloaded if the snapshot that replaces it needs its memory. Reads of what it has freed then fail with
// statemachine.ErrClosed, but its successor is not current yet. So Read and Watcher wait for that.

// unloadedState is what a machine has between unload and Close.
type unloadedState struct {
	// waiting are the watchers that need the history.
	waiting map[*Watcher]struct{}
}

// unload frees the leases, the streams and a B-tree's keys. They stay charged to the meter, so that other stores
// don't take the successor's memory. REQUIRES: the node has stopped using m.
func (m *Machine) unload() {
	m.changing <- struct{}{}
	defer func() { <-m.changing }()
	m.open.Lock()
	defer m.open.Unlock()
	if m.closed {
		return
	}
	m.failed = statemachine.ErrClosed
	m.unloaded = &unloadedState{waiting: map[*Watcher]struct{}{}}
	m.leases.free()
	m.streams.free()
	if m.metered.engine != nil {
		m.closed = true
		_ = m.engine.Close() // A B-tree's can't fail.
	}
}

// free drops all leases. REQUIRES: Machine.changing.
func (t *leaseTable) free() {
	t.freed.Store(true) // first, so that a reader that finds the table empty also sees this
	empty := newLeaseTable()
	empty.clock = t.clock
	t.replace(empty)
}

// free drops all streams. Their totals stay, because those keep the messages in the log. REQUIRES: Machine.changing.
func (t *streamTable) free() {
	t.committed.stop(statemachine.ErrClosed)
	t.committed.mu.Lock()
	defer t.committed.mu.Unlock()
	t.committed.init()
	t.byName = nil
	t.byEntry = newRanking()
	t.byExpiry = newRanking()
}

// ReadLeases is ReadContext for a function that reads leases. An unloaded machine would show them all as ended.
func ReadLeases[T any](ctx context.Context, r Replica, ask func(*Machine) (T, error)) (T, error) {
	return ReadContext(ctx, r, func(m *Machine) (T, error) {
		result, err := ask(m)
		if m.leases.freed.Load() {
			var none T
			return none, statemachine.ErrClosed
		}
		return result, err
	})
}

// CurrentLeases is Machine.Leases for a replica's current machine.
func CurrentLeases(ctx context.Context, r Replica) ([]model.LeaseStatus, error) {
	return ReadLeases(ctx, r, func(m *Machine) ([]model.LeaseStatus, error) { return m.Leases(), nil })
}

// CurrentLease is LeaseSummary for a replica's current machine.
func CurrentLease(ctx context.Context, r Replica, id model.LeaseID) (CountedLease, error) {
	return ReadLeases(ctx, r, func(m *Machine) (l CountedLease, err error) {
		l.LeaseStatus, l.KeyCount, _, err = LeaseSummary(m, id)
		return l, err
	})
}

// closeUnloaded is the part of Close for an unloaded machine.
func (m *Machine) closeUnloaded() {
	m.open.Lock()
	unloaded := m.unloaded
	m.unloaded = nil
	m.open.Unlock()
	if unloaded == nil {
		return
	}
	m.metered.release()
	for w := range unloaded.waiting {
		w.wake()
	}
}

// release takes the machine off its meter.
func (d *metered) release() { d.record(btree.Memory{}, 0) }

// wakeAtClose reports whether m is unloaded. If so, Close will wake w.
func (m *Machine) wakeAtClose(w *Watcher) bool {
	m.open.Lock()
	defer m.open.Unlock()
	if m.unloaded == nil {
		return false
	}
	m.unloaded.waiting[w] = struct{}{}
	return true
}

// awaitSuccessor blocks while m is r's current machine and is unloaded. Errors are those of node.Group.WaitApplied.
func (m *Machine) awaitSuccessor(ctx context.Context, r Replica) error {
	m.open.RLock()
	unloaded := m.unloaded != nil
	m.open.RUnlock()
	group, ok := r.(interface {
		WaitApplied(context.Context, node.Index) error
	})
	if !unloaded || !ok {
		return nil
	}
	return group.WaitApplied(ctx, m.Applied()+1) // Only the successor can get there.
}
