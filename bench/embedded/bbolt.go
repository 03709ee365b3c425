package main

import (
	"bytes"
	"context"
	"path/filepath"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"go.etcd.io/bbolt"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

var boltPeer = peer{
	name: "bbolt", version: "v1.5.1", flushes: "the file of one machine, fdatasync twice a transaction",
	settings: []string{
		"inserts use Batch, which commits after 64 calls or 1 ms " +
			"(default 1,000 or 10 ms, which 64 callers would wait for)",
		"free list as a map",
	},
	kinds: []load.Kind{indexed.Insert, indexed.Query, indexed.Read},
	open:  func(dir string) (database, error) { return openBolt(dir, decodeUser) },
}

// boltMsgpackPeer differs only in how it decodes, so only its reads are measured.
var boltMsgpackPeer = peer{
	name: "bbolt-msgpack", version: boltPeer.version, flushes: boltPeer.flushes,
	settings: []string{"like bbolt, but decodes rows with msgpack.Unmarshal"},
	kinds:    []load.Kind{indexed.Read},
	open: func(dir string) (database, error) {
		return openBolt(dir, func(value []byte, user *indexed.User) error { return msgpack.Unmarshal(value, user) })
	},
}

func openBolt(dir string, decode decoder) (database, error) {
	db, err := bbolt.Open(filepath.Join(dir, "bbolt"), 0o600, &bbolt.Options{FreelistType: bbolt.FreelistMapType})
	if err != nil {
		return nil, err
	}
	db.MaxBatchSize = 64
	db.MaxBatchDelay = time.Millisecond
	return boltDB{db, decode}, nil
}

var bucket = []byte("users")

type boltDB struct {
	*bbolt.DB
	decode decoder
}

func (db boltDB) PrepareUsers(context.Context) error {
	return db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	})
}

func (db boltDB) LoadUsers(_ context.Context, users []indexed.User) error {
	return db.Update(func(tx *bbolt.Tx) error { return insert(boltTx{tx.Bucket(bucket)}, users...) })
}

func (db boltDB) InsertUser(_ context.Context, user indexed.User) error {
	return db.Batch(func(tx *bbolt.Tx) error { return insert(boltTx{tx.Bucket(bucket)}, user) })
}

// replace overwrites rows whose indexed values are unchanged.
func (db boltDB) replace(users []indexed.User) error {
	return db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		for i := range users {
			row, err := codec.Marshal(&users[i])
			if err != nil {
				return err
			}
			if err := b.Put(numberKey('r', users[i].ID), row); err != nil {
				return err
			}
		}
		return nil
	})
}

func (db boltDB) QueryUsers(_ context.Context, org int64) (rows int, err error) {
	err = db.View(func(tx *bbolt.Tx) (err error) {
		rows, err = query(boltTx{tx.Bucket(bucket)}, org, db.decode)
		return err
	})
	return rows, err
}

type boltTx struct{ *bbolt.Bucket }

func (tx boltTx) get(key []byte, use func([]byte) error) (bool, error) {
	value := tx.Get(key)
	if value == nil {
		return false, nil
	}
	return true, use(value)
}

func (tx boltTx) set(key, value []byte) error { return tx.Put(key, value) }

func (tx boltTx) keys(prefix []byte, use func([]byte) error) error {
	c := tx.Cursor()
	for key, _ := c.Seek(prefix); bytes.HasPrefix(key, prefix); key, _ = c.Next() {
		if err := use(key); err != nil {
			return err
		}
	}
	return nil
}
