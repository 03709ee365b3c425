package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// BulkOptions configure [Bound.Load], [Query.Delete] and [Table.Drop].
type BulkOptions struct {
	// BatchRows is the maximum number of rows in one transaction. The default is 256, and it can be set to at most
	// 4,096. A batch also ends at about 1 MiB of rows, and is split if it exceeds the store's limits.
	BatchRows int
	// Progress, if set, is called after each batch with the number of rows that this call has written or deleted.
	Progress func(rows int)
	// Put has the options with which Load puts each row. The other calls ignore it.
	Put PutOptions
}

// bulk is one call that writes many rows.
type bulk struct {
	table *core
	opts  BulkOptions
	// rows counts the rows of the committed batches.
	rows int
}

// committed counts a batch.
func (b *bulk) committed(rows int) {
	b.rows += rows
	if b.opts.Progress != nil {
		b.opts.Progress(b.rows)
	}
}

// Load puts any number of rows, in a series of transactions, and returns how many it has stored. It holds one batch
// in memory, and the sequence may reuse its memory for the next row. Others can read and write meanwhile, and see
// each row together with its index entries. [NextID] stays above the loaded keys, even if their rows are deleted.
// That takes one more key, which Load leaves out if a quota or the user's rights refuse it.
//
// Load stops at the first row that PutWith would refuse, and the rows before that one are stored. After kv.ErrUncertain,
// one more batch may have been stored. To finish after any failure or a crash, load the same rows again.
func (b Bound[K, V]) Load(ctx context.Context, rows iter.Seq2[K, V], opts BulkOptions) (int, error) {
	l := loader{bulk: bulk{table: b.table.core, opts: opts}, db: b.db}
	return l.result(l.load(ctx, encodeRows(b.table.core, pointersTo(rows), opts.Put)))
}

// pointersTo yields the values as pointers, for code that does not depend on V.
//
//go:noinline
func pointersTo[K, V any](rows iter.Seq2[K, V]) iter.Seq2[K, any] {
	return func(yield func(K, any) bool) {
		rows(func(key K, value V) bool { return yield(key, &value) })
	}
}

// encodeRows validates and encodes the puts of rows.
func encodeRows[K any](t *core, rows iter.Seq2[K, any], opts PutOptions) iter.Seq2[encodedRow, error] {
	return func(yield func(encodedRow, error) bool) {
		for key, value := range rows {
			var data []byte
			storeKey, err := storeKeyOf(t, key)
			if err == nil {
				data, err = t.encodePut(storeKey, value, opts)
			}
			if !yield(encodedRow{storeKey, bytes.Clone(data)}, err) { // A custom codec may return the row's own memory.
				return
			}
		}
	}
}

// result returns the number of committed rows, and an error that doesn't deny them.
func (b *bulk) result(err error) (int, error) {
	if b.rows > 0 {
		err = afterBatches(err)
	}
	return b.rows, err
}

// encodedRow is a row as the store holds it.
type encodedRow struct {
	storeKey, data []byte
}

type loader struct {
	bulk
	db model.DB
	// waiting has the rows that are taken from the sequence and not yet stored.
	waiting []encodedRow
}

func (l *loader) load(ctx context.Context, rows iter.Seq2[encodedRow, error]) error {
	if err := l.table.checkBatchRows(l.opts.BatchRows); err != nil {
		return err
	}
	empty := batchLimit{size: cmp.Or(l.opts.BatchRows, defaultBatchRows)}
	limit := empty
	for row, invalid := range rows {
		if invalid != nil {
			return cmp.Or(l.flush(ctx), invalid)
		}
		l.waiting = append(l.waiting, row)
		limit.add(len(row.storeKey) + len(row.data))
		if !limit.reached() {
			continue
		}
		if err := l.flush(ctx); err != nil {
			return err
		}
		limit = empty
	}
	return l.flush(ctx)
}

// flush stores the waiting rows, up to the first that is refused.
func (l *loader) flush(ctx context.Context) error {
	err := l.store(ctx, true)
	// The counter's key must not stop a load into a full store, or by a user who may write only rows.
	permanent := errors.Is(err, fault.ErrPermanent) && !errors.Is(err, once.ErrUncertain)
	if permanent || errors.Is(err, model.ErrQuota) {
		return l.store(ctx, false)
	}
	return err
}

func (l *loader) store(ctx context.Context, raiseCounter bool) error {
	if len(l.waiting) == 0 {
		return nil
	}
	var refusal error
	err := inBatches(ctx, l.db, len(l.waiting), func(tx *txn.Tx, limit *batchLimit) (more bool, _ error) {
		var stored int
		stored, refusal = l.table.putRows(tx, l.waiting[:min(limit.size, len(l.waiting))], l.opts.Put)
		if tx.Err() != nil || stored == 0 {
			return false, cmp.Or(tx.Err(), refusal)
		}
		if raiseCounter {
			if err := l.table.coverIDs(tx, l.waiting[:stored]); err != nil {
				return false, err
			}
		}
		tx.OnCommit(func(model.Revision) {
			l.waiting = l.waiting[stored:]
			l.committed(stored)
		})
		return refusal == nil && stored < len(l.waiting), nil
	})
	return cmp.Or(err, refusal)
}

// Delete removes the selected rows, in a series of transactions, and returns how many it has removed. It passes over
// the selection once, and removes a row only if the row is selected at that moment. Others can read and write
// meanwhile, and indexes always agree with the rows. To finish after a failure or a crash, call it again.
//
// If the query has an index or a filter, a row that Rows would yield with an error stays. Delete removes the other
// rows, and then returns the first such error.
func (q Query[S, K, V]) Delete(ctx context.Context, db model.DB, opts BulkOptions) (int, error) {
	return q.selection.delete(ctx, db, opts)
}

func (q *selection) delete(ctx context.Context, db model.DB, opts BulkOptions) (int, error) {
	d := deleter{bulk: bulk{table: q.table, opts: opts}, rest: *q, id: tablecatalog.NewBulkID()}
	err := q.table.checkBatchRows(opts.BatchRows)
	if err == nil {
		err = inBatches(ctx, db, opts.BatchRows, d.batch)
	}
	return d.result(cmp.Or(err, d.skipped))
}

type deleter struct {
	bulk
	id tablecatalog.BulkID
	// rest is the part of the selection that has not been passed.
	rest selection
	// skipped is the error of the first row that stays.
	skipped error
}

// batch passes the next rows. Those that the filter rejects count too, so that each transaction is short.
//
// It lists the rows untracked, so that it does not conflict with writes between them. It then reads each selected
// row again, so the commit fails if that row has changed.
func (d *deleter) batch(tx *txn.Tx, limit *batchLimit) (more bool, _ error) {
	var storeKeys [][]byte
	var last []byte
	var skipped error
	unfiltered := d.rest
	unfiltered.filters = nil
	err := unfiltered.run(inTx{tx}.untracked(), limit.size+1, func(m match) bool {
		if limit.reached() && m.position != nil {
			more = true
			return false
		}
		limit.add(m.size)
		last = m.position
		switch byKey := d.rest.index == nil && len(d.rest.filters) == 0; {
		case m.err != nil && !byKey:
			skipped = cmp.Or(skipped, m.err)
		case d.rest.accepts(m.decoded):
			storeKeys = append(storeKeys, bytes.Clone(m.storeKey)) // The key shares its memory with the value.
		}
		return true
	})
	if err != nil {
		return false, err
	}
	slices.SortFunc(storeKeys, bytes.Compare)
	storeKeys = slices.CompactFunc(storeKeys, bytes.Equal) // A row appears once for each of its index values.
	c, err := d.table.readCatalog(inTx{tx})
	if err == nil {
		err = d.table.deleteRows(tx, c, storeKeys)
	}
	if len(storeKeys) > 0 {
		tx.Require(d.id.Tag(storeKeys[0], more))
	}
	tx.OnCommit(func(model.Revision) {
		d.rest.after = string(last)
		d.skipped = cmp.Or(d.skipped, skipped)
		d.committed(len(storeKeys))
	})
	return more, err
}

// deleteRows deletes rows, and makes the transaction conflict if one of them has changed.
func (t *core) deleteRows(tx *txn.Tx, c catalog, storeKeys [][]byte) error {
	if prefetches(tx) { // prefetchRows would refuse the Drop of a table with other types.
		var plan readPlan
		for _, storeKey := range storeKeys {
			plan.keys = append(plan.keys, storeKey)
			t.planWrite(&plan, c, storeKey, nil)
		}
		plan.fetch(tx)
	}
	for _, storeKey := range storeKeys {
		if _, _, err := (inTx{tx}).get(storeKey); err != nil {
			return err
		}
		if err := t.deleteRow(tx, c, storeKey); err != nil {
			return err
		}
	}
	return nil
}
