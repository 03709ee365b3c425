package main

import (
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

var pebblePeer = peer{
	name: "pebble", version: "v2.1.7", flushes: "the log of one machine, fdatasync",
	settings: []string{
		"no isolation: an insert looks for duplicates and then commits a batch with Sync",
		"a cache of 112 MiB, memtables of 8 MiB, and Bloom filters of 10 bits a key",
	},
	open: func(dir string) (database, error) {
		opts := &pebble.Options{CacheSize: cacheBytes, MemTableSize: 8 << 20}
		for i := range opts.Levels {
			opts.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		}
		db, err := pebble.Open(dir, opts)
		if err != nil {
			return nil, err
		}
		return pebbleDB{db}, nil
	},
}

type pebbleDB struct{ *pebble.DB }

// Close flushes the memtables, so that the reopening replays no log.
func (db pebbleDB) Close() error { return errors.Join(db.Flush(), db.DB.Close()) }

func (pebbleDB) PrepareUsers(context.Context) error { return nil }

func (db pebbleDB) LoadUsers(_ context.Context, users []indexed.User) error {
	batch := db.NewBatch()
	defer batch.Close()
	if err := insert(pebbleTx{db.DB, batch}, users...); err != nil {
		return err
	}
	return batch.Commit(pebble.Sync)
}

func (db pebbleDB) InsertUser(ctx context.Context, user indexed.User) error {
	return db.LoadUsers(ctx, []indexed.User{user})
}

func (db pebbleDB) QueryUsers(_ context.Context, org int64) (int, error) {
	return query(pebbleTx{db: db.DB}, org, decodeUser)
}

// pebbleTx reads the database, and writes to a batch.
type pebbleTx struct {
	db    *pebble.DB
	batch *pebble.Batch
}

func (tx pebbleTx) get(key []byte, use func([]byte) error) (bool, error) {
	value, closer, err := tx.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, errors.Join(use(value), closer.Close())
}

func (tx pebbleTx) set(key, value []byte) error { return tx.batch.Set(key, value, nil) }

func (tx pebbleTx) keys(prefix []byte, use func([]byte) error) error {
	// An ID follows the prefix, and none begins with 0xff.
	it, err := tx.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: append(slices.Clip(prefix), 0xff)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = use(it.Key())
	}
	return errors.Join(err, it.Close())
}
