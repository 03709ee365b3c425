package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"github.com/vmihailenco/msgpack/v5"
	"go.etcd.io/bbolt"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

const allSystems = "ledgerkv-pebble, ledgerkv-btree, bbolt and badger"

type pair struct{ key, value []byte }

// store is an open system.
type store interface {
	io.Closer
	// write is one durable transaction.
	write(pairs []pair) error
	// get fails if the key is missing.
	get(key []byte) error
	// load stores the rows of package indexed, without their indexes.
	load(rows int64) error
}

func open(system, path string) (store, error) {
	switch system {
	case "ledgerkv-pebble", "ledgerkv-btree":
		db, err := kv.Open(kv.Options{Dir: path, Engine: kv.EngineKind(strings.TrimPrefix(system, "ledgerkv-"))})
		return ledgerKV{db}, err
	case "bbolt":
		db, err := bbolt.Open(path, 0o600, nil)
		return boltDB{db}, err
	case "badger":
		db, err := badger.Open(badger.DefaultOptions(path).WithSyncWrites(true).WithLogger(nil))
		return badgerDB{db}, err
	}
	return nil, fmt.Errorf("expected one of %s, found %q", allSystems, system)
}

func userOf(id, rows int64) indexed.User { return indexed.NewUser(id, max(rows/indexed.RowsPerOrg, 1)) }

// loadPairs is store.load for a system without tables.
func loadPairs(s store, rows int64) error {
	return writeAll(s, rows, func(id int64) (pair, error) {
		value, err := msgpack.Marshal(userOf(id, rows))
		return pair{fmt.Appendf(nil, "%012d", id), value}, err
	})
}

type ledgerKV struct{ *kv.Store }

func (db ledgerKV) write(pairs []pair) error {
	puts := make([]kv.Op, len(pairs))
	for i, p := range pairs {
		puts[i] = kv.Put(p.key, p.value)
	}
	_, err := db.Txn(context.Background(), kv.Do(puts...))
	return err
}

func (db ledgerKV) get(key []byte) error {
	_, err := db.Get(context.Background(), key)
	return err
}

func (db ledgerKV) load(rows int64) error {
	all := func(yield func(int64, indexed.User) bool) {
		for id := range rows {
			if !yield(id, userOf(id, rows)) {
				return
			}
		}
	}
	users := table.New[int64, indexed.User]("users").On(db.Store)
	_, err := users.Load(context.Background(), all, table.BulkOptions{BatchRows: batchRows})
	return err
}

type boltDB struct{ *bbolt.DB }

var bucket = []byte("rows")

func (db boltDB) write(pairs []pair) error {
	return db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucket)
		for i := 0; i < len(pairs) && err == nil; i++ {
			err = b.Put(pairs[i].key, pairs[i].value)
		}
		return err
	})
}

func (db boltDB) get(key []byte) error {
	return db.View(func(tx *bbolt.Tx) error {
		if b := tx.Bucket(bucket); b == nil || b.Get(key) == nil {
			return errors.New("the key is missing")
		}
		return nil
	})
}

func (db boltDB) load(rows int64) error { return loadPairs(db, rows) }

type badgerDB struct{ *badger.DB }

func (db badgerDB) write(pairs []pair) error {
	return db.Update(func(tx *badger.Txn) (err error) {
		for i := 0; i < len(pairs) && err == nil; i++ {
			err = tx.Set(pairs[i].key, pairs[i].value)
		}
		return err
	})
}

func (db badgerDB) get(key []byte) error {
	return db.View(func(tx *badger.Txn) error {
		_, err := tx.Get(key)
		return err
	})
}

func (db badgerDB) load(rows int64) error { return loadPairs(db, rows) }
