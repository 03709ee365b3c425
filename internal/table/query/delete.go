package query

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/bulk"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Delete removes the selected rows in a series of transactions, and returns their number.
func (q *Selection) Delete(ctx context.Context, db model.DB, opts bulk.Options) (int, error) {
	d := deleter{Call: bulk.Call{Opts: opts}, rest: *q, id: tablecatalog.NewBulkID()}
	err := q.table.schema.CheckBatchRows(opts.BatchRows)
	if err == nil {
		err = source.InBatches(ctx, db, opts.BatchRows, d.batch)
	}
	return d.Result(cmp.Or(err, d.skipped))
}

type deleter struct {
	bulk.Call
	id tablecatalog.BulkID
	// rest is the part of the selection that has not been passed.
	rest Selection
	// skipped is the error of the first row that stays.
	skipped error
}

// batch passes the next rows. Those that the filter rejects count too, so that each transaction is short.
//
// It lists the rows untracked, so that it does not conflict with writes between them. It then reads each selected
// row again, so the commit fails if that row has changed.
func (d *deleter) batch(tx *txn.Tx, limit *source.BatchLimit) (more bool, _ error) {
	var storeKeys [][]byte
	var last []byte
	var skipped error
	unfiltered := d.rest
	unfiltered.filters = nil
	err := unfiltered.Run(source.In(tx).Untracked(), limit.Size+1, func(m *Match) bool {
		if limit.Reached() && m.position != nil {
			more = true
			return false
		}
		limit.Add(m.size)
		last = m.position
		switch byKey := d.rest.index == nil && len(d.rest.filters) == 0; {
		case m.Err != nil && !byKey:
			skipped = cmp.Or(skipped, m.Err)
		case d.rest.accepts(&m.Decoded):
			storeKeys = append(storeKeys, bytes.Clone(m.storeKey)) // The key shares its memory with the value.
		}
		return true
	})
	if err != nil {
		return false, err
	}
	slices.SortFunc(storeKeys, bytes.Compare)
	storeKeys = slices.CompactFunc(storeKeys, bytes.Equal) // A row appears once for each of its index values.
	c, err := d.rest.table.schema.ReadCatalog(source.In(tx))
	if err == nil {
		err = d.rest.table.rows.DeleteRows(tx, c, storeKeys)
	}
	if len(storeKeys) > 0 {
		tx.Require(d.id.Tag(storeKeys[0], more))
	}
	tx.OnCommit(func(model.Revision) {
		d.rest.after = string(last)
		d.skipped = cmp.Or(d.skipped, skipped)
		d.Committed(len(storeKeys))
	})
	return more, err
}
