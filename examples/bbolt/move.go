package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log"
	"slices"
	"strconv"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

type User struct{ Name, Team string }

type Team struct{ Plan string }

// Each bucket becomes a table.
var (
	users = table.New[string, User]("users")
	teams = table.New[string, Team]("teams")
)

// moved is the key that marks a complete move. Its value is the ID of the file's last transaction.
var moved = []byte("moved-from-bbolt")

// moveFile moves a bbolt file into the store in dir. That node has no port and locks its directory, so nothing else
// reads or writes the tables meanwhile.
func moveFile(ctx context.Context, file, dir string) (err error) {
	old, err := bolt.Open(file, 0, &bolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return fmt.Errorf("opening %s, which needs the old service to be stopped: %w", file, err)
	}
	defer old.Close()
	store, err := kv.Open(kv.Options{Dir: dir, Engine: kv.Pebble})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return old.View(func(tx *bolt.Tx) error { return move(ctx, tx, store) })
}

func move(ctx context.Context, tx *bolt.Tx, db kv.DB) error {
	version := strconv.Itoa(tx.ID())
	mark, err := db.Get(ctx, moved)
	if err == nil && string(mark.Value) != version {
		return errors.New("the file has changed since it was moved; move it into a new directory")
	}
	if !errors.Is(err, kv.ErrNotFound) {
		return err // nil after a complete move, whose rows may have changed since
	}
	if err := requireOnly(tx, "users", "teams"); err != nil {
		return err
	}
	if err := load(ctx, tx, "users", db, users); err != nil {
		return err
	}
	if err := load(ctx, tx, "teams", db, teams); err != nil {
		return err
	}
	_, err = db.Put(ctx, moved, []byte(version))
	return err
}

// requireOnly refuses a file with other buckets, which the move would lose.
func requireOnly(tx *bolt.Tx, known ...string) error {
	return tx.ForEach(func(name []byte, _ *bolt.Bucket) error {
		if !slices.Contains(known, string(name)) {
			return fmt.Errorf("the file has a bucket %q, for which this program has no table", name)
		}
		return nil
	})
}

// load replaces a table's rows with the JSON values of a bucket.
func load[V any](ctx context.Context, tx *bolt.Tx, name string, db kv.DB, to *table.Table[string, V]) error {
	bucket := tx.Bucket([]byte(name))
	if bucket == nil {
		return fmt.Errorf("the file has no bucket %q", name)
	}
	// An interrupted move may have loaded rows that the old service has deleted since.
	if err := to.Drop(ctx, db, table.BulkOptions{}); err != nil {
		return err
	}
	var invalid error
	rows := func(yield func(string, V) bool) {
		cursor := bucket.Cursor()
		for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
			var row V
			if err := json.Unmarshal(value, &row, json.RejectUnknownMembers(true)); err != nil {
				invalid = fmt.Errorf("bucket %q, key %q: %w", name, key, err)
				return
			}
			if !yield(string(key), row) {
				return
			}
		}
	}
	loaded, err := to.On(db).Load(ctx, rows, table.BulkOptions{})
	log.Printf("%s: loaded %d rows", name, loaded)
	return errors.Join(invalid, err)
}

// requireMoved keeps the service from serving a store that is empty or half loaded.
func requireMoved(ctx context.Context, db kv.DB) error {
	_, err := db.Get(ctx, moved)
	if errors.Is(err, kv.ErrNotFound) {
		return errors.New("this store has no complete move; move the file into a new directory, " +
			"and start the replicas with that one and with empty ones")
	}
	return err
}
