package main

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/ours"
	"github.com/ledgerkv/ledgerkv/statemachine"
	ourpebble "github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// txnsPerBatch is about how many transactions a busy replica applies at a time.
const txnsPerBatch = 64

var engines = []engineSystem{
	{"ledgerkv-engine", ours.Version(), "the default caches of a store, which may grow by 480 MiB", openOurEngine},
	{"pebble-engine", "v2.1.7", "a version for each put, no reads and no removal; a cache of 112 MiB", openBareEngine},
}

// engine is a storage engine without a log. It is not safe for concurrent use.
type engine interface {
	// put adds a transaction to the open batch, and begins one if there is none.
	put(keys [][]byte, value []byte) error
	commit() error
	close() error
}

// engineSystem is an engine as a load.System.
type engineSystem struct {
	name, version, settings string
	open                    func(dir string) (engine, error)
}

func (s engineSystem) Info() load.Info {
	return load.Info{
		Name: s.name, Version: s.version, Flushes: "nothing", Settings: []string{s.settings},
		Shapes: []load.Shape{load.OneNode}, Kinds: []load.Kind{load.Apply, load.Txn},
	}
}

func (s engineSystem) Start(_ context.Context, setup load.Setup) (load.Cluster, error) {
	if setup.Shape != load.OneNode {
		return nil, load.ErrUnsupported
	}
	e, err := s.open(setup.Dir)
	if err != nil {
		return nil, err
	}
	return &applier{engine: e}, nil
}

// applier commits an engine's transactions in batches.
type applier struct {
	mu      sync.Mutex
	engine  engine
	pending int
}

func (a *applier) Do(_ context.Context, op *load.Op) (load.Done, error) {
	if op.Kind != load.Txn {
		return load.Done{}, load.ErrUnsupported
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	err := a.engine.put(op.Keys, op.Value)
	a.pending++
	if err == nil && a.pending == txnsPerBatch {
		err = a.commit()
	}
	return load.Done{Items: len(op.Keys), Bytes: len(op.Keys) * len(op.Value)}, err
}

func (a *applier) commit() error {
	if a.pending == 0 {
		return nil
	}
	a.pending = 0
	return a.engine.commit()
}

func (a *applier) Close() error { return errors.Join(a.commit(), a.engine.close()) }

// ourEngine is LedgerKV's engine on Pebble.
type ourEngine struct {
	store    *ourpebble.Store
	engine   *ourpebble.Engine
	batch    statemachine.Batch
	revision statemachine.Revision
}

func openOurEngine(dir string) (engine, error) {
	store, err := ourpebble.Open(dir, ourpebble.Options{CacheGrowthBytes: 480 << 20})
	if err != nil {
		return nil, err
	}
	e, err := store.Engine(1, 1)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return &ourEngine{store: store, engine: e}, nil
}

func (e *ourEngine) put(keys [][]byte, value []byte) error {
	if e.batch == nil {
		e.batch = e.engine.Begin()
	}
	e.revision = e.batch.Advance()
	e.engine.Prefetch(keys)
	for _, key := range keys {
		if _, err := e.batch.Put(key, value, 0); err != nil {
			return err
		}
	}
	return nil
}

func (e *ourEngine) commit() error {
	// In transactions of ten puts, that is about the history which a store keeps by default.
	const mostRevisions, keptRevisions = 56_000, 45_000
	batch := e.batch
	e.batch = nil
	var err error
	if e.revision > e.engine.Compacted()+mostRevisions {
		err = batch.Compact(e.revision - keptRevisions)
	}
	return errors.Join(err, batch.Commit(e.engine.Applied()+1))
}

func (e *ourEngine) close() error { return e.store.Close() }

// bareEngine has the settings of the state machine of dragonboat-versions in ../peers.
type bareEngine struct {
	db       *pebble.DB
	batch    *pebble.Batch
	revision uint64
	record   []byte
}

func openBareEngine(dir string) (engine, error) {
	comparer := *pebble.DefaultComparer
	comparer.Name = "versions"
	comparer.Split = func(record []byte) int { return min(len(record), load.KeyBytes) }
	opts := &pebble.Options{
		Comparer: &comparer, DisableWAL: true, CacheSize: cacheBytes, FormatMajorVersion: pebble.FormatTableFormatV6,
		MemTableSize: 8 << 20, MemTableStopWritesThreshold: 4, L0CompactionThreshold: 16, L0StopWritesThreshold: 1000,
	}
	for i := range 3 {
		opts.TargetFileSizes[i] = 8 << 20
	}
	for i := range opts.Levels {
		opts.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	db, err := pebble.Open(dir, opts)
	if err != nil {
		return nil, err
	}
	return &bareEngine{db: db}, nil
}

func (e *bareEngine) put(keys [][]byte, value []byte) error {
	if e.batch == nil {
		e.batch = e.db.NewBatch()
	}
	e.revision++
	for _, key := range keys {
		e.record = binary.BigEndian.AppendUint64(append(e.record[:0], key...), ^e.revision)
		if err := e.batch.Set(e.record, value, nil); err != nil {
			return err
		}
	}
	return nil
}

func (e *bareEngine) commit() error {
	batch := e.batch
	e.batch = nil
	return errors.Join(batch.Commit(pebble.NoSync), batch.Close())
}

func (e *bareEngine) close() error { return errors.Join(e.db.Flush(), e.db.Close()) }
