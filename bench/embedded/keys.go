package main

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
)

// The key-value stores have three keys for a row, as a program with hand-written indexes would:
//
//	'r' ID      the row, in MessagePack
//	'e' email   the ID
//	'o' org ID  nothing

// codec is the one of LedgerKV's tables, which is faster than msgpack.Marshal and msgpack.Unmarshal.
var codec = rowcodec.Msgpack(reflect.TypeFor[indexed.User]())

// decoder decodes a row.
type decoder func(value []byte, user *indexed.User) error

func decodeUser(value []byte, user *indexed.User) error {
	_, err := codec.Unmarshal(value, user)
	return err
}

// transaction is a transaction of a key-value store.
type transaction interface {
	// get calls use with a key's value, if it exists. The value is valid only during the call.
	get(key []byte, use func(value []byte) error) (found bool, err error)
	set(key, value []byte) error
	// keys calls use for each key with a prefix. The key is valid only during the call.
	keys(prefix []byte, use func(key []byte) error) error
}

func numberKey(kind byte, number int64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 17), kind), uint64(number))
}

func insert(tx transaction, users ...indexed.User) error {
	for i := range users {
		u := &users[i]
		rowKey, emailKey := numberKey('r', u.ID), append([]byte{'e'}, u.Email...)
		for _, key := range [][]byte{rowKey, emailKey} {
			if _, err := tx.get(key, func([]byte) error { return errDuplicate }); err != nil {
				return err
			}
		}
		row, err := codec.Marshal(u)
		if err != nil {
			return err
		}
		id := rowKey[1:]
		for _, pair := range [][2][]byte{{rowKey, row}, {emailKey, id}, {append(numberKey('o', u.Org), id...), nil}} {
			if err := tx.set(pair[0], pair[1]); err != nil {
				return err
			}
		}
	}
	return nil
}

func query(tx transaction, org int64, decode decoder) (rows int, err error) {
	prefix := numberKey('o', org)
	rowKey := numberKey('r', 0)
	use := func(value []byte) error { return decode(value, new(indexed.User)) }
	err = tx.keys(prefix, func(key []byte) error {
		copy(rowKey[1:], key[len(prefix):])
		found, err := tx.get(rowKey, use)
		if err == nil && !found {
			return fmt.Errorf("the index entry %x has no row", key)
		}
		rows++
		return err
	})
	return rows, err
}
