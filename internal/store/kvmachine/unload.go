package kvmachine

import (
	"context"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// A B-tree is unloaded if the snapshot that replaces it needs its memory. Its reads then fail with
// statemachine.ErrClosed, but its successor is not current yet. So Read and Watcher wait for that.

// unloadedState is what a machine has between unload and Close.
type unloadedState struct {
	// waiting are the watchers that need the history.
	waiting map[*Watcher]struct{}
}

// unload frees the keys. They stay charged to the meter, so that other stores don't take the successor's memory.
// REQUIRES: the engine is a B-tree, and the node has stopped using m.
func (m *Machine) unload() {
	m.open.Lock()
	defer m.open.Unlock()
	if m.closed {
		return
	}
	m.closed = true
	m.unloaded = &unloadedState{waiting: map[*Watcher]struct{}{}}
	_ = m.engine.Close() // A B-tree's can't fail.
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
