package owed

import (
	"errors"
	"fmt"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// An unmigrated row is one that a read finds still owing a declared migration. This file finds such rows.

const (
	// maxUnmigratedRows and maxUnmigratedBytes limit the rows that a query migrates in memory.
	maxUnmigratedRows  = 1 << 16
	maxUnmigratedBytes = 64 << 20
)

// settled says that the first declared migrations have finished, for as long as their last record keeps its revision.
type settled struct {
	migrations   int
	lastKey      []byte
	lastRevision model.Revision
}

// StateForRead is ReadState for a reader.
func (t *Table) StateForRead(from source.Source) (State, error) {
	count := len(t.ExpectedAt(from))
	s, err := t.ReadState(from.Untracked())
	if err != nil {
		return s, err
	}
	isUpdate := source.WritableTx(from) != nil // It sees its own writes, which may never commit.
	if !isUpdate && len(s.Expected) > 0 && len(s.Unfinished(s.Expected)) == 0 {
		known := &settled{migrations: count}
		known.lastKey, known.lastRevision = t.lastRecord(s, s.Expected)
		t.stores.At(from).settled.Store(known)
	}
	return s, nil
}

// SettledKeys returns the keys that isSettled reads outside an Update, if any.
func (t *Table) SettledKeys(from source.Source, storeKey []byte) [][]byte {
	if len(t.ExpectedAt(from)) == 0 {
		return nil
	}
	known := t.stores.At(from).settled.Load()
	if _, isUpdate := source.AsUpdate(from); isUpdate || known == nil {
		return nil
	}
	return append(t.MarkKeys(storeKey), known.lastKey)
}

// isSettled reports whether a row is known to owe nothing. It has to ask the store even if the row has not changed,
// because a restore or an undo reverts the rows first, and their migrations afterwards.
func (t *Table) isSettled(from source.Source, row model.Item) bool {
	declared := len(t.ExpectedAt(from))
	if declared == 0 {
		return true
	}
	if s, ok := source.AsUpdate(from); ok { // Its puts read the catalog anyway. An error is kept in the transaction.
		c, err := t.schema.ReadAnyCatalog(s)
		if err != nil || c.Marked() {
			return false
		}
		v, err := t.stateForWrite(s.Tx, c)
		return err == nil && len(v.unfinished) == 0
	}
	known := t.stores.At(from).settled.Load()
	if known == nil || known.migrations != declared {
		return false
	}
	record, _, err := from.Get(known.lastKey)
	if err != nil || record.ModRevision != known.lastRevision {
		return false
	}
	mark, err := t.ReadMark(from, row)
	return err == nil && !mark.IsLate()
}

// OwedBy returns the work that a row owes, and the expected migrations that have not finished.
func (t *Table) OwedBy(from source.Source, row model.Item) (steps []Step, unfinished []schema.Migration, _ error) {
	if t.isSettled(from, row) {
		return nil, nil, nil
	}
	s, err := t.StateForRead(from)
	var mark Mark
	if err == nil && s.Marked {
		mark, err = t.ReadMark(from.Untracked(), row)
	}
	if err != nil {
		return nil, nil, err
	}
	return s.Owed(s.Expected, t.schema.RowKey(row.Key), mark), s.Unfinished(s.Expected), nil
}

// Survives reports whether a stored row still exists after the migrations that it owes.
func (t *Table) Survives(tx *txn.Tx, row model.Item) (bool, error) {
	steps, _, err := t.OwedBy(source.In(tx), row)
	if err != nil || len(steps) == 0 {
		return true, err
	}
	return !t.MigrateInMemory(steps, row).Deleted, nil
}

// IsUnmigrated reports whether an old program has written a row that has not been migrated. Its stored value says
// nothing about its entries in a new index. An error is kept in the transaction.
func (t *Table) IsUnmigrated(tx *txn.Tx, storeKey []byte) bool {
	row, found, _ := source.In(tx).Get(storeKey)
	if !found || len(t.schema.Migrations()) == 0 {
		return false
	}
	mark, _ := t.ReadMark(source.In(tx), row)
	return mark.IsLate()
}

// ErrTooManyUnmigrated is the error of ReadUnmigrated if the rows exceed its limits.
var ErrTooManyUnmigrated = errors.New("old programs have created too many rows to migrate in memory; call Prepare")

// ReadUnmigrated migrates the marked rows in memory.
func (t *Table) ReadUnmigrated(from source.Source, s State) (MigratedRows, error) {
	unmigrated := MigratedRows{}
	size := 0
	for marked, err := range source.MarkedRows(from, t.MarksPrefix(), t.schema.Rows) {
		var mark Mark
		if err == nil {
			mark, err = t.parseMark(marked.Mark, marked.Row)
		}
		if err != nil {
			return nil, err
		}
		steps := s.Owed(s.Expected, t.schema.RowKey(marked.Row.Key), mark)
		if !mark.IsLate() || len(steps) == 0 {
			continue
		}
		row := t.MigrateInMemory(steps, marked.Row)
		unmigrated[string(row.Key)] = row
		size += len(row.Value)
		if len(unmigrated) > maxUnmigratedRows || size > maxUnmigratedBytes {
			return nil, fmt.Errorf("table %s: %w", t.schema.Name, ErrTooManyUnmigrated)
		}
	}
	return unmigrated, nil
}

// ScanMigrated yields the rows from the row key first on, as their migrations leave them. It writes nothing.
func (t *Table) ScanMigrated(from source.Source, first []byte) iter.Seq2[model.Item, error] {
	rows := source.StartingAt(t.schema.Rows, first, 0)
	declared := t.schema.Migrations()
	if len(declared) == 0 {
		return source.Each(from, rows)
	}
	return func(yield func(model.Item, error) bool) {
		s, err := t.ReadState(from)
		if err != nil {
			yield(model.Item{}, err)
			return
		}
		var markOf source.RelatedKeys
		if s.Marked {
			markOf = func(row model.Item) [][]byte { return t.MarkKeys(row.Key) }
		}
		for chunk, err := range source.ScanAhead(from, rows, markOf) {
			if err != nil {
				yield(model.Item{}, err)
				return
			}
			for _, row := range chunk {
				var mark Mark
				if s.Marked {
					mark, err = t.ReadMark(from, row)
				}
				migrated := t.MigrateInMemory(s.Owed(declared, t.schema.RowKey(row.Key), mark), row)
				if (err != nil || !migrated.Deleted) && !yield(migrated.Item, err) {
					return
				}
			}
		}
	}
}
