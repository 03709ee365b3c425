package owed

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Mark is the mark of a row, which is zero for most.
type Mark struct {
	tablecatalog.RowMark
	// stored is set if the store has the mark's key.
	stored bool
}

// Cleared returns the mark with which WriteMark removes this one.
func (m Mark) Cleared() Mark { return Mark{stored: m.stored} }

// MarksPrefix returns the prefix of the marks' keys, which a row's encoded key follows.
func (t *Table) MarksPrefix() string { return t.schema.MigrationsPrefix() + tablecatalog.MarksDir }

func (t *Table) markKey(storeKey []byte) []byte {
	return source.Join(t.MarksPrefix(), t.schema.RowKey(storeKey))
}

// MarkKeys returns the key of a row's mark, or none if that would be too long.
func (t *Table) MarkKeys(storeKey []byte) [][]byte {
	if key := t.markKey(storeKey); len(key) <= kvlimit.MaxKeyBytes {
		return [][]byte{key}
	}
	return nil
}

// parseMark decodes the mark of a row. A missing one has a nil Key.
func (t *Table) parseMark(item, row model.Item) (Mark, error) {
	if item.Key == nil {
		return Mark{}, nil
	}
	mark, err := tablecatalog.ParseRowMark(item.Value, row.Value)
	if err != nil {
		return Mark{}, t.schema.Errors.Undecodable(item.Key, nil, err)
	}
	return Mark{RowMark: mark, stored: true}, nil
}

// ReadMark returns the mark of a stored row.
func (t *Table) ReadMark(from source.Source, row model.Item) (Mark, error) {
	key := t.markKey(row.Key)
	if len(key) > kvlimit.MaxKeyBytes {
		return Mark{}, nil
	}
	item, _, err := from.Get(key)
	if err != nil {
		return Mark{}, err
	}
	return t.parseMark(item, row)
}

// CheckMark fails if a row needs a mark, and its key is too long for one.
func (t *Table) CheckMark(storeKey []byte, mark Mark) error {
	if size := len(t.markKey(storeKey)); size > kvlimit.MaxKeyBytes && !mark.IsEmpty() {
		return t.schema.ErrorOfRow(storeKey, &model.InvalidError{
			Field: "key", Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes in a migration's mark, found %d",
				kvlimit.MaxKeyBytes, size),
		})
	}
	return nil
}

// WriteMark stores or removes the mark of a row. It has the row's lease, so that they expire together.
func (t *Table) WriteMark(tx *txn.Tx, row model.Item, mark Mark) error {
	if mark.IsEmpty() {
		if mark.stored {
			tx.Delete(t.markKey(row.Key))
		}
		return nil
	}
	data, err := mark.Marshal(row.Value)
	if err != nil {
		return source.In(tx).Fail(err)
	}
	tx.PutWith(t.markKey(row.Key), data, model.PutOptions{Lease: row.Lease})
	return t.SetMarked(tx, true)
}

// DeleteMark removes the mark of a row that is being deleted.
func (t *Table) DeleteMark(tx *txn.Tx, c tablecatalog.Catalog, storeKey []byte) {
	if c.Marked() {
		for _, key := range t.MarkKeys(storeKey) {
			tx.Delete(key)
		}
	}
}

// SetMarked records in the catalog whether writers have to look for marks.
func (t *Table) SetMarked(tx *txn.Tx, marked bool) error {
	if marked {
		return t.setRecord(tx, tablecatalog.MarkedRecord, "true")
	}
	return t.setRecord(tx, tablecatalog.MarkedRecord)
}
