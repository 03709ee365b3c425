package table

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
)

// Test for these errors with errors.Is. A write that fails with one of them has changed nothing.
var (
	// ErrExists means that Create found a row with the same key.
	ErrExists = schema.ErrExists
	// ErrDuplicate means that two rows would have the same value in a unique index.
	ErrDuplicate = schema.ErrDuplicate
	// ErrNotBuilt means that an index cannot be queried until Prepare or Secondary.Build has completed.
	ErrNotBuilt = schema.ErrNotBuilt
	// ErrIndexMismatch means that an index in the store does not match this program's declarations or
	// the table's rows. For example, the index's type, uniqueness or function has changed without a new
	// Secondary.Version.
	ErrIndexMismatch = schema.ErrIndexMismatch
	// ErrEncodingMismatch means that the table's rows have another codec, key type or kind of value than
	// this program declares, or a field that it can't read. It also means that the program has reordered the fields of
	// the key, or may have renamed or moved a field: it adds a field, and lacks one that the table has had, in any
	// struct. Keep the stored name in a tag, or declare the removal with a field such as
	//
	//	_ struct{} `table:"removed=Owner"`
	ErrEncodingMismatch = schema.ErrEncodingMismatch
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

// publicErrors implements schema.ErrorTypes.
type publicErrors struct{}

// Undecodable returns a *DecodeError.
func (publicErrors) Undecodable(storeKey []byte, key any, cause error) error {
	return &DecodeError{StoreKey: storeKey, Key: key, Err: cause}
}

// Duplicate returns a *DuplicateError.
func (publicErrors) Duplicate(table, index string, value, key, other any) error {
	return &DuplicateError{Table: table, Index: index, Value: value, Key: key, Other: other}
}

// HasUndecodable reports whether err is or wraps a *DecodeError.
func (publicErrors) HasUndecodable(err error) bool { return errors.As(err, new(*DecodeError)) }

// ValueCause returns the cause of a *DecodeError that concerns a row's value, and otherwise nil.
func (publicErrors) ValueCause(err error) error {
	if bad, ok := err.(*DecodeError); ok && bad.Key != nil {
		return bad.Err
	}
	return nil
}
