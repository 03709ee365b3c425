package index

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Build begins or resumes the build of an index, and waits for its end. progress may be nil.
func (t *Table) Build(ctx context.Context, db model.DB, x *schema.Index, batchRows int, progress func(rows int)) error {
	if err := t.schema.CheckBatchRows(batchRows); err != nil {
		return err
	}
	t.schema.StateOf(db).Attempted.Store(true)
	b := builder{table: t, index: x, db: db, batchRows: batchRows, progress: progress}
	err := b.build(ctx)
	if errors.Is(err, model.ErrQuota) {
		return errors.Join(err, t.Abandon(ctx, db, b.builds))
	}
	return err
}

// builder adds rows to one generation of an index.
type builder struct {
	table *Table
	index *schema.Index
	db    model.DB
	// record is the index's record as the builder has found it.
	record    tablecatalog.Index
	batchRows int
	progress  func(rows int)
	// skipsBadRows makes a row that can't be indexed stay unindexed without an error. In the index's first build,
	// such a row is an error all the same, because that program has yet to start and may be the wrong one.
	skipsBadRows bool
	// firstUse keeps the builder from beginning a build of an index that was dropped, alone or with its table.
	firstUse bool
	// scanned is the number of rows that the build has passed.
	scanned int
	// lastRow is the latest row of indexRow. largeRow has exceeded a transaction's limits, with the error tooLarge.
	lastRow, largeRow rowVersion
	tooLarge          error
}

// rowVersion identifies one value of a row.
type rowVersion struct {
	key      string
	revision model.Revision
}

func (b *builder) keys() tablecatalog.Layout { return b.table.schema.Layout(b.index.Name, b.record) }

func (b *builder) report(rows int) {
	if b.progress != nil {
		b.progress(rows)
	}
}

func (b *builder) build(ctx context.Context) error {
	r, err := b.start(ctx)
	if err != nil {
		return err
	}
	return b.resume(ctx, r)
}

// start begins a build or joins one, and returns the index's record.
func (b *builder) start(ctx context.Context) (r tablecatalog.Index, err error) {
	err = source.Maintain(ctx, b.db, func(tx *txn.Tx) (err error) {
		r, err = b.begin(tx)
		return err
	})
	b.record = r
	if err != nil || r.Built() {
		return r, err
	}
	// An interrupted drop or a restore may have left keys.
	return r, b.table.purge(ctx, b.db, b.index.Name, max(r.Generation, 1)-1)
}

// resume does what remains of a build. r is the result of start.
func (b *builder) resume(ctx context.Context, r tablecatalog.Index) error {
	if r.State == tablecatalog.Ready {
		return nil
	}
	if !r.Built() {
		if err := b.indexInBatches(ctx, b.batch); err != nil {
			return err
		}
	}
	return b.finish(ctx)
}

// finish adds the unindexed rows to an index that is built.
func (b *builder) finish(ctx context.Context) error {
	if _, err := b.catchUp(ctx); err != nil {
		return err
	}
	return source.Maintain(ctx, b.db, b.markReady)
}

// begin makes writers maintain the index, unless they already do.
func (b *builder) begin(tx *txn.Tx) (tablecatalog.Index, error) {
	c, err := b.table.schema.OpenCatalog(tx)
	if err != nil {
		return tablecatalog.Index{}, err
	}
	r, recorded := c.Indexes[b.index.Name]
	if r.Maintained() {
		return r, b.table.schema.CheckDefinition(b.index, r)
	}
	if b.firstUse && (!recorded || r.Unwanted()) {
		return r, nil
	}
	next := schema.NewRecord(c, b.index, tablecatalog.Building)
	if r.Abandoned() {
		key := b.table.schema.Layout(b.index.Name, next).Progress()
		schema.WriteProgress(tx, key, tablecatalog.Progress{First: true})
	}
	b.table.schema.WriteCatalog(tx, c.With(b.index.Name, next))
	return next, nil
}

// readRecord fails if the builder's generation is no longer maintained.
func (b *builder) readRecord(tx *txn.Tx) (tablecatalog.Catalog, tablecatalog.Index, error) {
	c, err := b.table.schema.ReadCatalog(source.In(tx))
	r := c.Indexes[b.index.Name]
	isSame := r.Generation == b.record.Generation && r.Compact == b.record.Compact
	if err == nil && (!r.Maintained() || !isSame) {
		err = b.table.schema.IndexError(b.index.Name, schema.ErrNotBuilt, "%w", ErrDropped)
	}
	if err == nil {
		// The generations start over when the table is dropped, so another definition may have this one.
		err = b.table.schema.CheckDefinition(b.index, r)
	}
	return c, r, err
}

// batch is scan, and lets queries use the index after the last row.
func (b *builder) batch(tx *txn.Tx, limit *source.BatchLimit) (more bool, err error) {
	more, err = b.scan(tx, limit)
	if more || err != nil {
		return more, err
	}
	return false, b.markBuilt(tx)
}

// markBuilt lets queries use the index. REQUIRES: scan has reported in this transaction that no row remains.
func (b *builder) markBuilt(tx *txn.Tx) error {
	c, r, err := b.readRecord(tx)
	if err != nil || r.Built() {
		return err
	}
	r.Lagging = true
	r.Rebuild = false
	b.table.schema.WriteCatalog(tx, c.With(b.index.Name, r))
	return nil
}

// scan indexes the next rows and advances the build.
//
// It lists the rows untracked, so that busy rows cannot starve the build. That is safe because every
// write since begin has indexed or marked its row. A row can therefore cause only one conflict.
func (b *builder) scan(tx *txn.Tx, limit *source.BatchLimit) (more bool, err error) {
	c, r, err := b.readRecord(tx)
	if err != nil {
		return false, err
	}
	at, err := b.table.schema.ReadProgress(source.In(tx), b.keys().Progress())
	if err != nil {
		return false, err
	}
	tx.OnCommit(func(model.Revision) {
		b.scanned = at.Rows
		b.report(at.Rows)
	})
	if r.Built() {
		return false, nil
	}
	rowKeys, more, err := limit.List(source.In(tx).Untracked(), b.table.schema.Rows, at.Next)
	if err != nil {
		return false, err
	}
	handled, err := b.listHandled(source.In(tx).Untracked(), rowKeys)
	if err != nil {
		return false, err
	}
	b.prefetch(tx, c, rowKeys)
	for _, rowKey := range rowKeys {
		if _, found := slices.BinarySearchFunc(handled, rowKey, bytes.Compare); !found {
			// The row has no entries and no mark, and a write that adds either conflicts on the row.
			if err := b.indexOrMark(tx, r, at, rowKey); err != nil {
				return false, err
			}
		}
		at.Pass(rowKey)
	}
	at.Failure = ""
	schema.WriteProgress(tx, b.keys().Progress(), at)
	return more, nil
}

// listHandled returns the sorted keys of the rows of a batch that are indexed or marked.
func (b *builder) listHandled(from source.Source, batch [][]byte) ([][]byte, error) {
	if len(batch) == 0 {
		return nil, nil
	}
	keys := b.keys()
	handled, err := source.ListKeys(from, keys.Marks(), batch[0], len(batch))
	if err != nil {
		return nil, err
	}
	references := model.RangeOptions{
		From: source.Bound(keys.ReferenceKey(batch[0])),
		To:   source.Bound(source.Successor(keys.ReferenceKey(batch[len(batch)-1]))),
	}
	for reference, err := range source.Each(from, references) {
		if err != nil {
			return nil, err
		}
		if _, indexed := keys.Listed(reference); indexed {
			handled = append(handled, keys.RowOfReference(reference.Key))
		}
	}
	slices.SortFunc(handled, bytes.Compare)
	return handled, nil
}

// indexOrMark adds a row that has no entries and no mark to the index.
func (b *builder) indexOrMark(tx *txn.Tx, r tablecatalog.Index, at tablecatalog.Progress, rowKey []byte) error {
	change := b.table.rows.NewChange(b.index.Name, r, rowKey)
	err := b.indexRow(tx, change)
	if err == nil || tx.Err() != nil || !b.skipsBadRows {
		return err
	}
	if isFirstBuild(r, at) && !b.table.owed.IsUnmigrated(tx, source.Join(b.table.schema.Rows, rowKey)) {
		return err
	}
	if b.table.schema.CheckSize(b.index.Name, change.Keys, rowKey, nil) != nil { // Even its mark would be too long.
		return err
	}
	row, _, err := source.In(tx).Get(source.Join(b.table.schema.Rows, rowKey))
	if err != nil {
		return err
	}
	return b.table.rows.MarkUnindexed(tx, change, row.Lease)
}

// indexRow completes a change with the values of its stored row, and applies it.
// If it fails, it has written nothing.
func (b *builder) indexRow(tx *txn.Tx, change rows.EntryChange) error {
	t := b.table
	item, found, err := source.In(tx).Get(source.Join(t.schema.Rows, change.RowKey))
	if !found {
		return err
	}
	b.lastRow = rowVersion{string(item.Key), item.ModRevision}
	if b.lastRow == b.largeRow {
		return b.table.schema.ErrorOfRow(item.Key, b.tooLarge)
	}
	change.New, err = t.schema.ValuesOfRow(b.index, item)
	if err == nil {
		err = t.schema.CheckSize(b.index.Name, change.Keys, change.RowKey, change.New)
	}
	if err == nil {
		err = t.rows.CheckDeletableWith(tx, item.Key, change)
	}
	if err == nil {
		err = b.checkUnique(tx, item, change.New)
	}
	if err == nil {
		err = t.rows.Apply(tx, change, item.Lease)
	}
	return err
}

// checkUnique is CheckStored with the record as the transaction has it now. An earlier row of the batch may have got
// a second entry, and the record from the start of the batch would say that the index has none.
func (b *builder) checkUnique(tx *txn.Tx, row model.Item, values []string) error {
	if !b.index.Unique {
		return nil
	}
	_, r, err := b.readRecord(tx)
	if err != nil {
		return err
	}
	return b.table.rows.CheckStored(source.In(tx), b.index, b.table.schema.Layout(b.index.Name, r), row, values)
}
