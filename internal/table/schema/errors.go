package schema

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Package kv/table documents these errors, and exports them under the same names.
var (
	ErrExists           = errors.New("the row exists already")
	ErrDuplicate        = errors.New("duplicate value in a unique index")
	ErrNotBuilt         = errors.New("the index is not built")
	ErrIndexMismatch    = errors.New("the index does not match this program")
	ErrEncodingMismatch = fault.Permanent("the encoding does not match this program")
	ErrDeleteRow        = errors.New("table: delete this row")
)

// ErrorTypes makes and recognizes the errors whose types are public, and therefore declared above this package.
type ErrorTypes interface {
	// Undecodable returns a *table.DecodeError. key may be nil.
	Undecodable(storeKey []byte, key any, cause error) error
	// Duplicate returns a *table.DuplicateError, which wraps ErrDuplicate.
	Duplicate(table, index string, value, key, other any) error
	// HasUndecodable reports whether err is or wraps a result of Undecodable.
	HasUndecodable(err error) bool
	// ValueCause returns the cause if err itself is a result of Undecodable with a key, and otherwise nil.
	ValueCause(err error) error
}

// Invalid returns the error for an invalid argument.
func (t *Table) Invalid(argument string, problem error) error {
	return &model.InvalidError{Field: "table " + t.Name + ": " + argument, Problem: problem.Error()}
}

// CheckBatchRows validates the option BatchRows.
func (t *Table) CheckBatchRows(rows int) error {
	if rows < 0 || rows > source.MaxBatchRows {
		return t.Invalid("BatchRows", fmt.Errorf("expected 0 to %d, found %d", source.MaxBatchRows, rows))
	}
	return nil
}

// IndexError returns an error about an index that wraps cause.
func (t *Table) IndexError(index string, cause error, format string, args ...any) error {
	return fmt.Errorf("table %s: index %s: %w: %w", t.Name, index, cause, fmt.Errorf(format, args...))
}

// newVersionAdvice is the remedy for an index whose declaration has changed.
const newVersionAdvice = "declare a new Version (Rebuild would break running programs that have the earlier index)"

// MismatchError returns the error for a row whose entries in an index differ from those that it should have.
func (t *Table) MismatchError(x *Index, storeKey []byte) error {
	return t.IndexError(x.Name, ErrIndexMismatch, "its entries for %.256q differ from the row; "+
		"if the index function has changed, %s; otherwise call Rebuild", storeKey, newVersionAdvice)
}

// DuplicateError returns the error for two rows with the same encoded value in a unique index.
func (t *Table) DuplicateError(x *Index, value string, rowKey, holder []byte) error {
	key, _ := t.ParseKey(rowKey) // The caller has encoded or decoded it.
	other, err := t.DecodeKey(source.Join(t.Rows, holder))
	if err != nil {
		return err
	}
	return t.Errors.Duplicate(t.Name, x.Name, x.decode(value), key, other)
}

func (t *Table) decodeError(storeKey []byte, cause error) error {
	key, _ := t.DecodeKey(storeKey) // The error has no key if that can't be decoded either.
	return t.Errors.Undecodable(bytes.Clone(storeKey), key, cause)
}

// rowError adds a row's key to an error. It formats lazily, because a missing row is common.
type rowError struct {
	keylog.Mark
	// table is nil if the row is to be named by its key in the store.
	table    *Table
	storeKey []byte
	err      error
}

// ErrorOfRow adds the table and the key of a row to an error.
func (t *Table) ErrorOfRow(storeKey []byte, err error) error {
	if named, ok := err.(*rowError); ok && named.table == t && bytes.Equal(named.storeKey, storeKey) {
		return err
	}
	return &rowError{table: t, storeKey: storeKey, err: err}
}

// ErrorOfMigration is ErrorOfRow for an error that a migration's function has returned for a key.
func (t *Table) ErrorOfMigration(storeKey []byte, key any, err error) error {
	if !isInteger(key) { // The store's key is readable, and programs look for this text.
		return &rowError{storeKey: storeKey, err: err}
	}
	return t.ErrorOfRow(storeKey, err)
}

// isInteger reports whether a key is an integer, whose form in the store is padded and hard to recognize.
func isInteger(key any) bool {
	r := reflect.ValueOf(key)
	return r.CanInt() || r.CanUint()
}

func (e *rowError) Error() string {
	var key any
	if e.table != nil {
		key, _ = e.table.DecodeKey(e.storeKey)
	}
	if key == nil {
		return fmt.Sprintf("table: row %.200q: %v", e.storeKey, e.err)
	}
	name := tablekey.Printable(key)
	if !isInteger(key) { // Then the store's key is readable too, and programs may look for it.
		name += fmt.Sprintf(" (key %.200q)", e.storeKey)
	}
	return fmt.Sprintf("table %s: row %s: %v", e.table.Name, name, e.err)
}

func (e *rowError) Unwrap() error { return e.err }

// IsAboutRow reports whether an error is caused by a row, and so recurs until that is changed.
func (t *Table) IsAboutRow(err error) bool {
	return errors.As(err, new(*rowError)) || t.Errors.HasUndecodable(err) || errors.Is(err, ErrDuplicate)
}
