package bulk

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Drop removes the rows of the table, and then its other keys.
func (t *Table) Drop(ctx context.Context, db model.DB, opts Options) error {
	d := dropper{Call: Call{Opts: opts}, table: t, id: tablecatalog.NewBulkID()}
	if err := t.schema.CheckBatchRows(opts.BatchRows); err != nil {
		return err
	}
	return source.InBatches(ctx, db, opts.BatchRows, d.batch)
}

type dropper struct {
	Call
	table *Table
	id    tablecatalog.BulkID
	// next is the lowest row key that the current pass has not reached.
	next []byte
}

func (d *dropper) batch(tx *txn.Tx, limit *source.BatchLimit) (more bool, _ error) {
	t := d.table
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil {
		return false, err
	}
	tx.Require(d.id.Tag(t.schema.CatalogKey, true))
	rowKeys, _, err := limit.List(source.In(tx).Untracked(), t.schema.Rows, d.next)
	if err != nil {
		return false, err
	}
	if len(rowKeys) > 0 {
		tx.OnCommit(func(model.Revision) {
			d.next = source.Successor(rowKeys[len(rowKeys)-1])
			d.Committed(len(rowKeys))
		})
		return true, t.rows.DeleteRows(tx, c, t.schema.StoreKeys(rowKeys))
	}
	// This read conflicts with a put, whose row would lose its index entries and its catalog.
	if empty, err := source.IsEmpty(source.In(tx), t.schema.Rows); !empty || err != nil {
		tx.OnCommit(func(model.Revision) { d.next = nil })
		return true, err
	}
	return t.deleteRemains(tx, limit)
}

// deleteRemains deletes the other keys of a table that has no rows. The catalog goes last, because its
// generations keep a later index from using the keys of an earlier one.
func (t *Table) deleteRemains(tx *txn.Tx, limit *source.BatchLimit) (bool, error) {
	for _, prefix := range []string{t.schema.Name + "/index/", t.schema.TTLs, t.schema.Deadlines} {
		keys, more, err := limit.List(source.In(tx), prefix, nil)
		for _, key := range keys {
			tx.Delete(source.Join(prefix, key))
		}
		if more || err != nil {
			return true, err
		}
	}
	tx.DeletePrefix([]byte(t.schema.MigrationsPrefix()))
	tx.Delete(tablecatalog.CounterKey(t.schema.Name))
	tx.Delete(t.schema.CatalogKey)
	return false, nil
}
