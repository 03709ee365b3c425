package table

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
)

// Test for these errors with errors.Is. A write that fails with one of them has changed nothing.
var (
	// ErrExists means that Create found a row with the same key.
	ErrExists = errors.New("the row exists already")
	// ErrDuplicate means that two rows would have the same value in a unique index.
	ErrDuplicate = errors.New("duplicate value in a unique index")
	// ErrNotBuilt means that an index cannot be queried until Prepare or Secondary.Build has completed.
	ErrNotBuilt = errors.New("the index is not built")
	// ErrIndexMismatch means that an index in the store does not match this program's declarations or
	// the table's rows. For example, the index's type, uniqueness or function has changed without a new
	// Secondary.Version.
	ErrIndexMismatch = errors.New("the index does not match this program")
	// ErrEncodingMismatch means that the table's rows have another codec, key type or kind of value than
	// this program declares, or a field that it can't read. It also means that the program has reordered the fields of
	// the key, or may have renamed or moved a field: it adds a field, and lacks one that the table has had, in any
	// struct. Keep the stored name in a tag, or declare the removal with a field such as
	//
	//	_ struct{} `table:"removed=Owner"`
	ErrEncodingMismatch = fault.Permanent("the encoding does not match this program")
)

type quotesKeys = keylog.Mark

// DuplicateError identifies the rows that conflict in a unique index. It wraps ErrDuplicate.
type DuplicateError struct {
	Table, Index string
	// Value is the duplicate index value.
	Value any
	// Key is the key of the row that was being written or indexed. Other is the key of the row that
	// already has the value. Both are of the table's key type.
	Key, Other any
	//lint:ignore U1000 keylog finds the mark by its method.
	quotesKeys
}

func (e *DuplicateError) Error() string {
	return fmt.Sprintf("table %s: index %s: %v: rows %s and %s both have %s",
		e.Table, e.Index, ErrDuplicate,
		tablekey.Printable(e.Key), tablekey.Printable(e.Other), tablekey.Printable(e.Value))
}

// isInteger reports whether a key is an integer, whose form in the store is padded and hard to recognize.
func isInteger(key any) bool {
	r := reflect.ValueOf(key)
	return r.CanInt() || r.CanUint()
}

func (e *DuplicateError) Unwrap() error { return ErrDuplicate }

// DecodeError reports a row that cannot be decoded. If only the row's value is undecodable, Put and
// Delete still work on the row.
type DecodeError struct {
	// StoreKey is the row's raw key in the store, which you can pass to "ledgerkv get".
	StoreKey []byte
	// Key is the row's key, of the table's key type. It is nil if the key itself cannot be decoded.
	Key any
	// Err is the cause.
	Err error
	//lint:ignore U1000 keylog finds the mark by its method.
	quotesKeys
}

func (e *DecodeError) Error() string {
	return fmt.Sprintf("table: cannot decode %.256q: %v", e.StoreKey, e.Err)
}

func (e *DecodeError) Unwrap() error { return e.Err }

// rowError adds a row's key to an error. It formats lazily, because a missing row is common.
type rowError struct {
	//lint:ignore U1000 keylog finds the mark by its method.
	quotesKeys
	// table is nil if the row is to be named by its key in the store.
	table    *core
	storeKey []byte
	err      error
}

// errorOfRow adds the table and the key of a row to an error.
func (t *core) errorOfRow(storeKey []byte, err error) error {
	if named, ok := err.(*rowError); ok && named.table == t && bytes.Equal(named.storeKey, storeKey) {
		return err
	}
	return &rowError{table: t, storeKey: storeKey, err: err}
}

func (e *rowError) Error() string {
	var key any
	if e.table != nil {
		key, _ = e.table.decodeKey(e.storeKey)
	}
	if key == nil {
		return fmt.Sprintf("table: row %.200q: %v", e.storeKey, e.err)
	}
	name := tablekey.Printable(key)
	if !isInteger(key) { // Then the store's key is readable too, and programs may look for it.
		name += fmt.Sprintf(" (key %.200q)", e.storeKey)
	}
	return fmt.Sprintf("table %s: row %s: %v", e.table.name, name, e.err)
}

func (e *rowError) Unwrap() error { return e.err }
