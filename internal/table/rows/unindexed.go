package rows

import (
	"errors"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// mustMark reports whether a write has to leave its row unindexed, as if it lacked the index. The entries of a changed
// function would hide the row from the programs that have the right one.
func (t *Table) mustMark(tx *txn.Tx, x *schema.Index, r tablecatalog.Index) (bool, error) {
	if !r.Built() {
		return false, nil
	}
	err := t.compare.Check(source.In(tx).Untracked(), x, r)
	if errors.Is(err, schema.ErrIndexMismatch) {
		return true, nil
	}
	return false, err
}

// MarkUnindexed replaces a row's entries with a mark.
func (t *Table) MarkUnindexed(tx *txn.Tx, change EntryChange, lease model.LeaseID) error {
	if change.indexed {
		if err := t.unindex(tx, change, lease); err != nil {
			return err
		}
	}
	tx.PutWith(change.markKey(), nil, model.PutOptions{Lease: lease})
	if change.record.State != tablecatalog.Ready {
		return nil
	}
	return t.schema.ChangeRecord(tx, change.index, func(r *tablecatalog.Index) {
		r.State = tablecatalog.Building
		r.Lagging = true
	})
}

// UnindexedRows yields the rows that are marked in an index.
func (t *Table) UnindexedRows(
	from source.Source, r tablecatalog.Index, keys tablecatalog.Layout,
) iter.Seq2[model.Item, error] {
	return func(yield func(model.Item, error) bool) {
		if r.State != tablecatalog.Building {
			return
		}
		for marked, err := range source.MarkedRows(from, keys.Marks(), t.schema.Rows) {
			if !yield(marked.Row, err) {
				return
			}
		}
	}
}
