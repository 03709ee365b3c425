package main

import (
	"bytes"
	"context"
	"errors"

	"go.etcd.io/bbolt"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

var errNoRow = errors.New("there is no such row")

func (db boltDB) GetUser(_ context.Context, id int64) (user indexed.User, err error) {
	err = db.View(func(tx *bbolt.Tx) error { return db.row(tx.Bucket(bucket), numberKey('r', id), &user) })
	return user, err
}

func (db boltDB) FindUser(_ context.Context, email string) (user indexed.User, err error) {
	err = db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		id := b.Get(append([]byte{'e'}, email...))
		return db.row(b, append([]byte{'r'}, id...), &user)
	})
	return user, err
}

func (db boltDB) row(b *bbolt.Bucket, key []byte, user *indexed.User) error {
	value := b.Get(key)
	if value == nil {
		return errNoRow
	}
	return db.decode(value, user)
}

// PageUsers reads on to the end of the bucket, where the rows are the last keys.
func (db boltDB) PageUsers(_ context.Context, from int64) (found int, err error) {
	page := make([]indexed.User, indexed.RowsPerPage)
	err = db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(bucket).Cursor()
		for key, value := c.Seek(numberKey('r', from)); key != nil && found < len(page); key, value = c.Next() {
			if err := db.decode(value, &page[found]); err != nil {
				return err
			}
			found++
		}
		return nil
	})
	return found, err
}

func (db boltDB) PageByOrg(_ context.Context, from int64) (found int, err error) {
	page := make([]indexed.User, indexed.RowsPerPage)
	start := numberKey('o', from)
	rowKey := numberKey('r', 0)
	err = db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		c := b.Cursor()
		for key, _ := c.Seek(start); key != nil && key[0] == 'o' && found < len(page); key, _ = c.Next() {
			copy(rowKey[1:], key[len(start):])
			if err := db.row(b, rowKey, &page[found]); err != nil {
				return err
			}
			found++
		}
		return nil
	})
	return found, err
}

func (db boltDB) CountByOrg(_ context.Context, from, to int64) (rows int, err error) {
	end := numberKey('o', to)
	err = db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(bucket).Cursor()
		for key, _ := c.Seek(numberKey('o', from)); key != nil && bytes.Compare(key, end) < 0; key, _ = c.Next() {
			rows++
		}
		return nil
	})
	return rows, err
}

func (db boltDB) CountUsers(context.Context) (rows int, err error) {
	err = db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(bucket).Cursor()
		for key, _ := c.Seek([]byte{'r'}); key != nil; key, _ = c.Next() {
			rows++
		}
		return nil
	})
	return rows, err
}
