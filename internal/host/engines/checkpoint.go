package engines

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// minCheckpointBytes is the size from which a store uses checkpoints. A smaller one is written in
// under a second, which is worth an independent copy. Tests lower it.
var minCheckpointBytes uint64 = 64 << 20

var _ statemachine.Checkpointer = (*Factory)(nil)

// checkpointEngine is a *pebble.Engine; see pebbleStore.
type checkpointEngine interface {
	Size() (bytes uint64, settled bool)
	Checkpoint(dir string) (applied statemachine.Index, bytes uint64, err error)
}

// checkpointEngineOf returns a machine's engine, or nil if that has no checkpoints.
func checkpointEngineOf(m statemachine.Machine) checkpointEngine {
	store, ok := m.(*kvmachine.Machine)
	if !ok {
		return nil
	}
	engine, _ := kvmachine.EngineOf(store).(checkpointEngine)
	return engine
}

// PrefersCheckpoint implements statemachine.Checkpointer.
func (f *Factory) PrefersCheckpoint(m statemachine.Machine) bool {
	engine := checkpointEngineOf(m)
	if engine == nil {
		return false
	}
	size, _ := engine.Size()
	return size >= minCheckpointBytes
}

// Checkpoint implements statemachine.Checkpointer.
func (f *Factory) Checkpoint(m statemachine.Machine, dir string) (applied statemachine.Index, bytes uint64, err error) {
	engine := checkpointEngineOf(m)
	if engine == nil {
		return 0, 0, errors.ErrUnsupported
	}
	return engine.Checkpoint(dir)
}

// OpenCheckpoint implements statemachine.Checkpointer.
func (f *Factory) OpenCheckpoint(dir string) (statemachine.Image, error) {
	return pebble.OpenCheckpoint(dir, f.pebbleOptions())
}

// ScrubCheckpoint implements statemachine.Checkpointer.
func (f *Factory) ScrubCheckpoint(dir string) (next func() (int, error)) {
	return pebble.ScrubCheckpoint(dir, f.pebbleOptions())
}
