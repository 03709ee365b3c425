package kv

import (
	"cmp"
	"fmt"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// EngineKind names a storage engine. The replicas of a group may use different engines.
type EngineKind string

const (
	// BTree keeps the state in memory. A restart loads the newest snapshot and applies the log
	// entries that follow the snapshot.
	BTree EngineKind = "btree"
	// Pebble keeps the state on disk. Use it for large stores and quick restarts.
	Pebble EngineKind = "pebble"
)

// Validate returns an error if the engine is unknown.
func (k EngineKind) Validate() error {
	if k != BTree && k != Pebble {
		return fmt.Errorf("kv: unknown engine %q, expected %q or %q", string(k), BTree, Pebble)
	}
	return nil
}

// EngineOptions are the settings of a node's engines. Zero values mean the defaults.
type EngineOptions struct {
	// Dir is the directory of the Pebble database, which the node's stores share. The directory is
	// created when needed. Required for Pebble.
	Dir string
	// CacheBytes is the memory for Pebble's caches; see pebble.Options. Default 80 MiB; at least 1 MiB.
	CacheBytes int64
	// Logger receives Pebble's log messages. Default: slog.Default(). A slow log handler does not
	// block an engine; see node.Options.Logger.
	Logger *slog.Logger
}

// Factory opens the state machines of a node's key-value stores. It implements
// statemachine.Factory, and is safe for concurrent use.
type Factory struct{ engines engines.Factory }

var (
	_ statemachine.Factory      = (*Factory)(nil)
	_ statemachine.Stopper      = (*Factory)(nil)
	_ statemachine.Waiter       = (*Factory)(nil)
	_ statemachine.Scrubber     = (*Factory)(nil)
	_ statemachine.Discarder    = (*Factory)(nil)
	_ statemachine.Checkpointer = (*Factory)(nil)
)

// NewFactory returns a [Factory] for the given kind of engine. It does not open the engine yet.
//
// A Pebble database keeps a placeholder file to reserve disk space. If the disk is nearly full,
// NewFactory deletes the placeholder file so that the node can start.
func NewFactory(kind EngineKind, opts EngineOptions) (*Factory, error) {
	if err := kind.Validate(); err != nil {
		return nil, err
	}
	if kind == Pebble && opts.Dir == "" {
		return nil, fmt.Errorf("kv: EngineOptions.Dir is required for the engine %q", kind)
	}
	f := new(Factory)
	f.engines.Init(engines.Options{
		Kind: engines.Kind(kind), Dir: opts.Dir, CacheBytes: opts.CacheBytes, Logger: cmp.Or(opts.Logger, slog.Default()),
	})
	return f, nil
}

// Open opens the state machine of one store; see [statemachine.Factory]. With Pebble, Open fails if
// that state machine is already open.
func (f *Factory) Open(at statemachine.Place) (statemachine.Machine, error) {
	return f.engines.Open(at)
}

// Drop deletes a state machine's data; see statemachine.Factory.
func (f *Factory) Drop(at statemachine.Place) error { return f.engines.Drop(at) }

// Epochs returns the numbers of the copies of a group's state that are in the Pebble database.
// These numbers are called epochs; see [statemachine.Place]. With the BTree engine, Epochs returns
// nil.
func (f *Factory) Epochs(group uint64, name string) ([]uint64, error) {
	return f.engines.Epochs(group, name)
}

// Discard closes the Pebble database and renames its directory, so that the node can rebuild
// damaged stores in an empty database; see [statemachine.Discarder].
func (f *Factory) Discard() error { return f.engines.Discard() }

// HasDiscarded reports whether RemoveDiscarded has anything to delete; see statemachine.Discarder.
func (f *Factory) HasDiscarded() bool { return f.engines.HasDiscarded() }

// RemoveDiscarded deletes the directories that Discard has renamed; see statemachine.Discarder.
func (f *Factory) RemoveDiscarded() error { return f.engines.RemoveDiscarded() }

// Stop keeps a full disk from blocking the node's shutdown; see [statemachine.Stopper]. After Stop,
// a write to Pebble that has to wait for a resource, such as disk space, fails with
// [statemachine.ErrClosed].
func (f *Factory) Stop() { f.engines.Stop() }

// Waits returns an error while Pebble is blocked for lack of disk space or another resource; see
// statemachine.Waiter.
func (f *Factory) Waits() error { return f.engines.Waits() }

// Scrub returns a function that checks Pebble's files for corruption. Each call of the function
// checks the next part of the files; see [statemachine.Scrubber].
func (f *Factory) Scrub() (next func() (int, error)) { return f.engines.Scrub() }

// Close flushes and closes the Pebble database that the groups share. Close the node first.
func (f *Factory) Close() error { return f.engines.Close() }

// PrefersCheckpoint reports whether a store is on Pebble and holds at least 64 MiB; see
// [statemachine.Checkpointer].
func (f *Factory) PrefersCheckpoint(m statemachine.Machine) bool {
	return f.engines.PrefersCheckpoint(m)
}

// Checkpoint links a store's Pebble files into dir; see statemachine.Checkpointer.
func (f *Factory) Checkpoint(m statemachine.Machine, dir string) (applied statemachine.Index, bytes uint64, err error) {
	return f.engines.Checkpoint(m, dir)
}

// OpenCheckpoint reads a checkpoint, whichever engine the factory has; see statemachine.Checkpointer.
// It works on a zero Factory too.
func (f *Factory) OpenCheckpoint(dir string) (statemachine.Image, error) {
	return f.engines.OpenCheckpoint(dir)
}

// ScrubCheckpoint checks a checkpoint's files for damage; see statemachine.Checkpointer.
func (f *Factory) ScrubCheckpoint(dir string) (next func() (int, error)) {
	return f.engines.ScrubCheckpoint(dir)
}
