package engines

import (
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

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

// Factory opens the state machines of a node's stores. It is safe for concurrent use.
type Factory struct {
	opts Options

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

// Init prepares a zero Factory to open machines. If Pebble's disk is nearly full, it deletes the file that reserves
// space there, so that the node can start.
func (f *Factory) Init(opts Options) {
	if opts.Kind == Pebble && opts.Disk == nil {
		opts.Dir = fs.Resolve(nil, opts.Dir)
		pebble.MakeRoom(opts.Dir)
	}
	f.opts = opts
}

// Open implements statemachine.Factory.
func (f *Factory) Open(at statemachine.Place) (statemachine.Machine, error) {
	if f.opts.Kind == BTree {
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
	if f.opts.Meter != nil {
		f.opts.Meter.Count(m)
	}
	if f.opts.Watches != nil {
		kvmachine.ShareWatchWindow(m, f.opts.WatchBytes, f.opts.Watches)
	}
	return m
}

// Drop implements statemachine.Factory.
func (f *Factory) Drop(at statemachine.Place) error {
	if f.opts.Kind == BTree {
		return nil
	}
	store, err := f.shared()
	if err != nil {
		return err
	}
	return store.Drop(at.Group, at.Epoch)
}

// Epochs implements statemachine.Factory.
func (f *Factory) Epochs(group uint64, _ string) ([]uint64, error) {
	if f.opts.Kind == BTree {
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
	if f.opts.Kind != Pebble {
		return nil, fmt.Errorf("kv: unknown engine %q, expected a Factory from NewFactory", string(f.opts.Kind))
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
	opts := pebble.Options{CacheBytes: f.opts.CacheBytes, MemTableBytes: f.opts.MemTableBytes, Logger: f.opts.Logger}
	opts.MergeBytes = f.opts.MergeBytes
	opts.CacheGrowthBytes = f.opts.CacheGrowthBytes
	if f.opts.Disk != nil {
		f.opts.Disk.ConfigurePebble(&opts)
	}
	return opts
}

// Discard implements statemachine.Discarder.
func (f *Factory) Discard() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.opts.Kind != Pebble {
		return nil
	}
	if f.store != nil {
		_ = f.store.Close() // It reports the damage again.
		f.store = nil
	}
	return pebble.SetAside(f.opts.Dir, f.pebbleOptions())
}

// HasDiscarded implements statemachine.Discarder.
func (f *Factory) HasDiscarded() bool {
	return f.opts.Kind == Pebble && pebble.HasAside(f.opts.Dir, f.pebbleOptions())
}

// RemoveDiscarded implements statemachine.Discarder.
func (f *Factory) RemoveDiscarded() error {
	if f.opts.Kind != Pebble {
		return nil
	}
	return pebble.RemoveAside(f.opts.Dir, f.pebbleOptions())
}

// Stop implements statemachine.Stopper.
func (f *Factory) Stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.store != nil {
		f.store.Stop()
	}
}

// Waits implements statemachine.Waiter.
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

// Scrub implements statemachine.Scrubber.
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
