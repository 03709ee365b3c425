package table

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Drop removes the table from the store: its rows, its indexes, its ID counter and the records of its schema and
// migrations. Only the table's name matters, so Drop also removes a table with other types. Dropping a table that
// does not exist is not an error.
//
// Drop works in a series of transactions, and indexes always agree with the remaining rows. To finish after a failure
// or a crash, call it again. It also deletes the rows that others write meanwhile, so it may not end while they do.
// A later put creates the table anew.
func (t *Table[K, V]) Drop(ctx context.Context, db model.DB, opts BulkOptions) error {
	return t.core.dropTable(ctx, db, opts)
}

func (t *core) dropTable(ctx context.Context, db model.DB, opts BulkOptions) error {
	d := dropper{bulk: bulk{table: t, opts: opts}, id: tablecatalog.NewBulkID()}
	if err := t.checkBatchRows(opts.BatchRows); err != nil {
		return err
	}
	return inBatches(ctx, db, opts.BatchRows, d.batch)
}

type dropper struct {
	bulk
	id tablecatalog.BulkID
	// next is the lowest row key that the current pass has not reached.
	next []byte
}

func (d *dropper) batch(tx *txn.Tx, limit *batchLimit) (more bool, _ error) {
	t := d.table
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil {
		return false, err
	}
	tx.Require(d.id.Tag(t.catalogKey, true))
	rowKeys, _, err := limit.list(inTx{tx}.untracked(), t.rows, d.next)
	if err != nil {
		return false, err
	}
	if len(rowKeys) > 0 {
		tx.OnCommit(func(model.Revision) {
			d.next = successor(rowKeys[len(rowKeys)-1])
			d.committed(len(rowKeys))
		})
		return true, t.deleteRows(tx, c, t.storeKeys(rowKeys))
	}
	// This read conflicts with a put, whose row would lose its index entries and its catalog.
	if empty, err := isEmpty(inTx{tx}, t.rows); !empty || err != nil {
		tx.OnCommit(func(model.Revision) { d.next = nil })
		return true, err
	}
	return t.deleteRemains(tx, limit)
}

// deleteRemains deletes the other keys of a table that has no rows. The catalog goes last, because its
// generations keep a later index from using the keys of an earlier one.
func (t *core) deleteRemains(tx *txn.Tx, limit *batchLimit) (bool, error) {
	for _, prefix := range []string{t.name + "/index/", t.ttls, t.deadlines} {
		keys, more, err := limit.list(inTx{tx}, prefix, nil)
		for _, key := range keys {
			tx.Delete(join(prefix, key))
		}
		if more || err != nil {
			return true, err
		}
	}
	tx.DeletePrefix([]byte(t.name + "/migration/"))
	tx.Delete(t.counterKey())
	tx.Delete(t.catalogKey)
	return false, nil
}
