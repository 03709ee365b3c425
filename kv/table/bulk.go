package table

import (
	"context"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/table/bulk"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Prefetch reads rows together, so that Get and Delete need no round trip for each of them. Neither
// do Put and Create, except for a new value in a unique index; see PutAll. Like [txn.Tx.Prefetch], it
// changes no result.
func (t *Table[K, V]) Prefetch(tx *txn.Tx, keys ...K) {
	prefetchKeys(t.core, tx, keys)
}

func prefetchKeys[K any](t *core, tx *txn.Tx, keys []K) {
	var storeKeys [][]byte
	for _, key := range keys {
		if storeKey, err := storeKeyOf(t, key); err == nil { // Get reports an invalid key.
			storeKeys = append(storeKeys, storeKey)
		}
	}
	t.rows.PrefetchRows(tx, storeKeys)
}

// PutAll is like a Put of each row in turn, but reads what the indexes need in a few round trips. It
// takes all rows from the sequence before it writes the first, unless they exceed a transaction's limits.
// It ends the sequence once the transaction has failed. For any number of rows, use [Bound.Load].
func (t *Table[K, V]) PutAll(tx *txn.Tx, rows iter.Seq2[K, V]) {
	t.PutAllWith(tx, rows, PutOptions{})
}

// PutAllWith is PutAll with options for each row.
func (t *Table[K, V]) PutAllWith(tx *txn.Tx, rows iter.Seq2[K, V], opts PutOptions) {
	tx.Fail(t.core.rows.PutAll(tx, encodeRows(t.core, pointersTo(rows), nil, opts)))
}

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

// Load puts any number of rows, in a series of transactions, and returns how many it has stored. It holds one batch
// in memory, and the sequence may reuse its memory for the next row. Others can read and write meanwhile, and see
// each row together with its index entries. [NextID] stays above the loaded keys, even if their rows are deleted.
// That takes one more key, which Load leaves out if a quota or the user's rights refuse it.
//
// Load stops at the first row that PutWith would refuse, and the rows before that one are stored. After
// kv.ErrUncertain, one more batch may have been stored. To finish after any failure or a crash, load the same rows
// again.
func (b Bound[K, V]) Load(ctx context.Context, rows iter.Seq2[K, V], opts BulkOptions) (int, error) {
	return b.LoadWith(ctx, rows, nil, opts)
}

// LoadWith is Load with options for each row, such as its TTL or Deadline. It calls put once for each row, before it
// takes the next from the sequence. If put is nil or returns no options, opts.Put applies. A TTL counts from when the
// row is stored. A row whose Deadline has passed is deleted instead, and counts as stored. A Lease that does not
// exist fails its whole batch, because only the commit finds that.
//
// Rows that expire at nearly the same time share a lease, so a load needs far fewer leases than rows; see
// docs/reference/limits.md.
//
//go:noinline
func (b Bound[K, V]) LoadWith(
	ctx context.Context, rows iter.Seq2[K, V], put func(key K, value V) PutOptions, opts BulkOptions,
) (int, error) {
	var own func(K, any) PutOptions
	if put != nil {
		own = func(key K, value any) PutOptions { return put(key, *value.(*V)) }
	}
	return b.table.core.bulk.Load(ctx, b.db, encodeRows(b.table.core, pointersTo(rows), own, opts.Put), opts.internal())
}

func (o BulkOptions) internal() bulk.Options {
	return bulk.Options{BatchRows: o.BatchRows, Progress: o.Progress}
}

// pointersTo yields the values as pointers, for code that does not depend on V.
//
//go:noinline
func pointersTo[K, V any](rows iter.Seq2[K, V]) iter.Seq2[K, any] {
	return func(yield func(K, any) bool) {
		rows(func(key K, value V) bool { return yield(key, &value) })
	}
}

// encodeRows validates and encodes the puts of rows. common applies to the rows for which own, which may be nil, has
// no options.
func encodeRows[K any](
	t *core, all iter.Seq2[K, any], own func(K, any) PutOptions, common PutOptions,
) iter.Seq2[rows.EncodedRow, error] {
	return func(yield func(rows.EncodedRow, error) bool) {
		for key, value := range all {
			opts := common.internal()
			if own != nil {
				opts = own(key, value).internal().Or(opts)
			}
			var data []byte
			storeKey, err := storeKeyOf(t, key)
			if err == nil {
				data, err = t.rows.EncodePut(storeKey, value, opts)
			}
			if !yield(rows.EncodedRow{StoreKey: storeKey, Data: data, Options: opts}, err) {
				return
			}
		}
	}
}

// Delete removes the selected rows, in a series of transactions, and returns how many it has removed. It passes over
// the selection once, and removes a row only if the row is selected at that moment. Others can read and write
// meanwhile, and indexes always agree with the rows. To finish after a failure or a crash, call it again.
//
// If the query has an index or a filter, a row that Rows would yield with an error stays. Delete removes the other
// rows, and then returns the first such error.
func (q Query[S, K, V]) Delete(ctx context.Context, db model.DB, opts BulkOptions) (int, error) {
	return q.selection.Delete(ctx, db, opts.internal())
}

// DeleteIn is like Delete, but runs in a transaction. It removes the rows that RowsIn would yield, which include the
// transaction's own writes, and conflicts like RowsIn: also if another writer adds a row to the selection.
//
// The transaction can continue after an error about one row. If the rows exceed the limits of a transaction, DeleteIn
// or the commit fails it with kv.ErrTooLarge, and nothing is deleted. Each row that is read through an index counts
// toward those limits, even if a filter rejects it.
func (q Query[S, K, V]) DeleteIn(tx *txn.Tx) (int, error) { return q.selection.DeleteIn(tx) }

// Drop removes the table from the store: its rows, its indexes, its ID counter and the records of its schema and
// migrations. Only the table's name matters, so Drop also removes a table with other types. Dropping a table that
// does not exist is not an error.
//
// Drop works in a series of transactions, and indexes always agree with the remaining rows. To finish after a failure
// or a crash, call it again. It also deletes the rows that others write meanwhile, so it may not end while they do.
// A later put creates the table anew.
func (t *Table[K, V]) Drop(ctx context.Context, db model.DB, opts BulkOptions) error {
	return t.core.bulk.Drop(ctx, db, opts.internal())
}
