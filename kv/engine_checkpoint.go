package kv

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

// PrefersCheckpoint reports whether a store is on Pebble and holds at least 64 MiB; see
// [statemachine.Checkpointer].
func (f *Factory) PrefersCheckpoint(m statemachine.Machine) bool {
	engine := checkpointEngineOf(m)
	if engine == nil {
		return false
	}
	size, _ := engine.Size()
	return size >= minCheckpointBytes
}

// Checkpoint links a store's Pebble files into dir; see statemachine.Checkpointer.
func (f *Factory) Checkpoint(m statemachine.Machine, dir string) (applied statemachine.Index, bytes uint64, err error) {
	engine := checkpointEngineOf(m)
	if engine == nil {
		return 0, 0, errors.ErrUnsupported
	}
	return engine.Checkpoint(dir)
}

// OpenCheckpoint reads a checkpoint, whichever engine the factory has; see statemachine.Checkpointer.
// It works on a zero Factory too.
func (f *Factory) OpenCheckpoint(dir string) (statemachine.Image, error) {
	return pebble.OpenCheckpoint(dir, f.pebbleOptions())
}

// ScrubCheckpoint checks a checkpoint's files for damage; see statemachine.Checkpointer.
func (f *Factory) ScrubCheckpoint(dir string) (next func() (int, error)) {
	return pebble.ScrubCheckpoint(dir, f.pebbleOptions())
}
