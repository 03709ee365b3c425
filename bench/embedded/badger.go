package main

import (
	"context"
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

var badgerPeer = peer{
	name: "badger", version: "v4.9.6", flushes: "the log of one machine, msync",
	settings: []string{"SyncWrites; concurrent transactions can share a flush", "no metrics and no log messages"},
	open: func(dir string) (database, error) {
		opts := badger.DefaultOptions(dir).WithSyncWrites(true).WithMetricsEnabled(false).WithLogger(nil)
		db, err := badger.Open(opts)
		if err != nil {
			return nil, err
		}
		return badgerDB{db}, nil
	},
}

type badgerDB struct{ *badger.DB }

func (badgerDB) PrepareUsers(context.Context) error { return nil }

func (db badgerDB) LoadUsers(_ context.Context, users []indexed.User) error {
	return db.Update(func(tx *badger.Txn) error { return insert(badgerTx{tx}, users...) })
}

func (db badgerDB) InsertUser(ctx context.Context, user indexed.User) error {
	return db.LoadUsers(ctx, []indexed.User{user})
}

func (db badgerDB) QueryUsers(_ context.Context, org int64) (rows int, err error) {
	err = db.View(func(tx *badger.Txn) (err error) {
		rows, err = query(badgerTx{tx}, org, decodeUser)
		return err
	})
	return rows, err
}

type badgerTx struct{ *badger.Txn }

func (tx badgerTx) get(key []byte, use func([]byte) error) (bool, error) {
	item, err := tx.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, item.Value(use)
}

func (tx badgerTx) set(key, value []byte) error { return tx.Set(key, value) }

func (tx badgerTx) keys(prefix []byte, use func([]byte) error) error {
	it := tx.NewIterator(badger.IteratorOptions{Prefix: prefix})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		if err := use(it.Item().Key()); err != nil {
			return err
		}
	}
	return nil
}
