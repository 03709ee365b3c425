package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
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

// DeleteIn removes the selected rows in a transaction, and returns their number.
func (q *Selection) DeleteIn(tx *txn.Tx) (int, error) {
	from := source.In(tx)
	if tx.Internal().ReadOnly {
		return 0, from.Fail(txn.ErrReadOnly)
	}
	r := removal{of: q}
	// In one turn, so that no other goroutine of the transaction changes a row between its selection and its delete.
	err := tx.Internal().Write(q.table.schema.Name, func() error {
		err := q.unfiltered().Run(from, 0, func(m *Match) bool {
			r.add(m)
			return true
		})
		if err != nil {
			return err
		}
		return from.Fail(r.apply(tx)) // A part of the rows must not be committed.
	})
	switch {
	case errors.Is(err, model.ErrTooLarge):
		return 0, fmt.Errorf("DeleteIn has read or deleted too many rows; Query.Delete has no limit: %w", err)
	case err != nil:
		return 0, err
	}
	return len(r.storeKeys), r.skipped
}

// unfiltered returns the selection without its filters.
func (q *Selection) unfiltered() *Selection {
	c := *q
	c.filters = nil
	return &c
}

// removal has the rows that one transaction deletes from a selection.
type removal struct {
	of        *Selection
	storeKeys [][]byte
	// skipped is the error of the first row that stays.
	skipped error
}

// add takes a match of the unfiltered selection. A row with an error goes only if its key alone has selected it.
func (r *removal) add(m *Match) {
	switch byKey := r.of.index == nil && len(r.of.filters) == 0; {
	case m.Err != nil && !byKey:
		r.skipped = cmp.Or(r.skipped, m.Err)
	case r.of.accepts(&m.Decoded):
		r.storeKeys = append(r.storeKeys, bytes.Clone(m.storeKey)) // The key shares its memory with the value.
	}
}

// apply deletes the rows, and leaves each once in storeKeys.
func (r *removal) apply(tx *txn.Tx) error {
	slices.SortFunc(r.storeKeys, bytes.Compare)
	r.storeKeys = slices.CompactFunc(r.storeKeys, bytes.Equal) // A row appears once for each of its index values.
	c, err := r.of.table.schema.ReadCatalog(source.In(tx))
	if err != nil {
		return err
	}
	return cmp.Or(r.of.table.rows.DeleteRows(tx, c, r.storeKeys), tx.Err())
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
	r := removal{of: &d.rest}
	var last []byte
	err := d.rest.unfiltered().Run(source.In(tx).Untracked(), limit.Size+1, func(m *Match) bool {
		if limit.Reached() && m.position != nil {
			more = true
			return false
		}
		limit.Add(m.size)
		last = m.position
		r.add(m)
		return true
	})
	if err != nil {
		return false, err
	}
	err = r.apply(tx)
	if len(r.storeKeys) > 0 {
		tx.Require(d.id.Tag(r.storeKeys[0], more))
	}
	tx.OnCommit(func(model.Revision) {
		d.rest.after = string(last)
		d.skipped = cmp.Or(d.skipped, r.skipped)
		d.Committed(len(r.storeKeys))
	})
	return more, err
}
