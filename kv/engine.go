package kv

import (
	"fmt"
	"log/slog"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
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

	// disk, if set, replaces the operating system's files.
	disk pebbleDisk
	// memTableBytes, mergeBytes and cacheGrowthBytes are those of pebble.Options.
	memTableBytes, mergeBytes, cacheGrowthBytes int64
	// watches, if set, is the memory for the changes that the machines keep for their watchers. Each may use watchBytes.
	watches    *memlimit.Pool
	watchBytes int
	// meter, if set, counts the memory of the machines.
	meter *kvmachine.Meter
}

// pebbleDisk is a node's file system that can also hold Pebble's files, as in package kvtest.
type pebbleDisk interface{ ConfigurePebble(*pebble.Options) }

// pebbleStore is a *pebble.Store. If Factory named that type, the compiler would instantiate Pebble's
// generic types again in every package that uses kv, which takes seconds each time.
type pebbleStore interface {
	Drop(group, epoch uint64) error
	Epochs(group uint64) ([]uint64, error)
	Stop()
	Waits() error
	Scrub() func() (int, error)
	Close() error
}

// Factory opens the state machines of a node's key-value stores. It implements
// statemachine.Factory, and is safe for concurrent use.
type Factory struct {
	kind EngineKind
	opts EngineOptions

	mu     sync.Mutex
	store  pebbleStore // opened on first use, by which time the node has locked its directory
	closed bool
}

var (
	_ statemachine.Factory   = (*Factory)(nil)
	_ statemachine.Stopper   = (*Factory)(nil)
	_ statemachine.Waiter    = (*Factory)(nil)
	_ statemachine.Scrubber  = (*Factory)(nil)
	_ statemachine.Discarder = (*Factory)(nil)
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
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	if kind == Pebble && opts.disk == nil {
		opts.Dir = fs.Resolve(nil, opts.Dir)
		pebble.MakeRoom(opts.Dir)
	}
	return &Factory{kind: kind, opts: opts}, nil
}

// Open opens the state machine of one store; see [statemachine.Factory]. With Pebble, Open fails if
// that state machine is already open.
func (f *Factory) Open(at statemachine.Place) (statemachine.Machine, error) {
	if f.kind == BTree {
		return f.newMachine(btree.New()), nil
	}
	store, err := f.shared()
	if err != nil {
		return nil, err
	}
	engine, err := store.(*pebble.Store).Engine(at.Group, at.Epoch)
	if err != nil {
		return nil, err
	}
	return f.newMachine(engine), nil
}

func (f *Factory) newMachine(engine statemachine.Engine) *kvmachine.Machine {
	m := kvmachine.NewMachine(engine)
	if f.opts.meter != nil {
		f.opts.meter.Count(m)
	}
	if f.opts.watches != nil {
		kvmachine.ShareWatchWindow(m, f.opts.watchBytes, f.opts.watches)
	}
	return m
}

// Drop deletes a state machine's data; see statemachine.Factory.
func (f *Factory) Drop(at statemachine.Place) error {
	if f.kind == BTree {
		return nil
	}
	store, err := f.shared()
	if err != nil {
		return err
	}
	return store.Drop(at.Group, at.Epoch)
}

// Epochs returns the numbers of the copies of a group's state that are in the Pebble database.
// These numbers are called epochs; see [statemachine.Place]. With the BTree engine, Epochs returns
// nil.
func (f *Factory) Epochs(group uint64, _ string) ([]uint64, error) {
	if f.kind == BTree {
		return nil, nil
	}
	store, err := f.shared()
	if err != nil {
		return nil, err
	}
	return store.Epochs(group)
}

// shared returns the Pebble store of all groups, opened by the first call. It fails for any other engine,
// so that one which a method does not handle is never taken for Pebble.
func (f *Factory) shared() (pebbleStore, error) {
	if f.kind != Pebble {
		return nil, fmt.Errorf("kv: unknown engine %q, expected a Factory from NewFactory", string(f.kind))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, statemachine.ErrClosed
	}
	if f.store == nil {
		store, err := pebble.Open(f.opts.Dir, f.pebbleOptions())
		if err != nil {
			return nil, err
		}
		f.store = store
	}
	return f.store, nil
}

func (f *Factory) pebbleOptions() pebble.Options {
	opts := pebble.Options{CacheBytes: f.opts.CacheBytes, MemTableBytes: f.opts.memTableBytes, Logger: f.opts.Logger}
	opts.MergeBytes = f.opts.mergeBytes
	opts.CacheGrowthBytes = f.opts.cacheGrowthBytes
	if f.opts.disk != nil {
		f.opts.disk.ConfigurePebble(&opts)
	}
	return opts
}

// Discard closes the Pebble database and renames its directory, so that the node can rebuild
// damaged stores in an empty database; see [statemachine.Discarder].
func (f *Factory) Discard() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.kind != Pebble {
		return nil
	}
	if f.store != nil {
		_ = f.store.Close() // It reports the damage again.
		f.store = nil
	}
	return pebble.SetAside(f.opts.Dir, f.pebbleOptions())
}

// HasDiscarded reports whether RemoveDiscarded has anything to delete; see statemachine.Discarder.
func (f *Factory) HasDiscarded() bool {
	return f.kind == Pebble && pebble.HasAside(f.opts.Dir, f.pebbleOptions())
}

// RemoveDiscarded deletes the directories that Discard has renamed; see statemachine.Discarder.
func (f *Factory) RemoveDiscarded() error {
	if f.kind != Pebble {
		return nil
	}
	return pebble.RemoveAside(f.opts.Dir, f.pebbleOptions())
}

// Stop keeps a full disk from blocking the node's shutdown; see [statemachine.Stopper]. After Stop,
// a write to Pebble that has to wait for a resource, such as disk space, fails with
// [statemachine.ErrClosed].
func (f *Factory) Stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.store != nil {
		f.store.Stop()
	}
}

// Waits returns an error while Pebble is blocked for lack of disk space or another resource; see
// statemachine.Waiter.
func (f *Factory) Waits() error {
	if !f.mu.TryLock() { // The store is being opened or closed, so no machine is waiting.
		return nil
	}
	defer f.mu.Unlock()
	if f.store == nil || f.closed {
		return nil
	}
	return f.store.Waits()
}

// Scrub returns a function that checks Pebble's files for corruption. Each call of the function
// checks the next part of the files; see [statemachine.Scrubber].
func (f *Factory) Scrub() (next func() (int, error)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.store == nil {
		return func() (int, error) { return 0, nil }
	}
	return f.store.Scrub()
}

// Close flushes and closes the Pebble database that the groups share. Close the node first.
func (f *Factory) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil
	}
	f.closed = true
	if f.store == nil {
		return nil
	}
	return f.store.Close()
}
