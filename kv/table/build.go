package table

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// BuildOptions configure the build of an index.
type BuildOptions struct {
	// BatchRows is the maximum number of rows that the build indexes in one transaction. The default
	// is 256, and it can be set to at most 4,096. A batch also ends at about 1 MiB of rows, and is split if
	// it exceeds the store's limits.
	BatchRows int
	// Progress, if set, is called after each batch with the number of rows scanned so far. The number
	// includes the rows scanned by concurrent and earlier calls of Build.
	Progress func(rows int)
}

// Build adds the table's existing rows to the index. The table accepts writes during the build.
// Build returns when the index is ready for queries. If the index has already been built, Build
// only adds the rows that programs without the index have written since. The progress is kept in
// the store, so a later call resumes an interrupted build.
// All instances of your program may call Build at the same time.
//
// Most programs don't need Build: the table's first use builds all declared indexes, and so does [Prepare].
//
// Build stops at a row that it cannot index, for example with a *DuplicateError or a *DecodeError.
// The index then keeps its entries, and shows as failed in "ledgerkv table list".
// Replace or delete that row and call Build again. If the index is dropped during the build, Build
// fails with ErrNotBuilt. If a new index doesn't fit into the store, Build removes it and fails with kv.ErrQuota.
func (x *Secondary[I, K, V]) Build(ctx context.Context, db model.DB) error {
	return x.BuildWith(ctx, db, BuildOptions{})
}

// BuildWith is Build with options.
func (x *Secondary[I, K, V]) BuildWith(ctx context.Context, db model.DB, opts BuildOptions) error {
	return x.table.build(ctx, db, x.index, opts)
}

func (t *core) build(ctx context.Context, db model.DB, x *index, opts BuildOptions) error {
	if err := t.checkBatchRows(opts.BatchRows); err != nil {
		return err
	}
	t.stores.of(db).attempted.Store(true)
	b := builder{table: t, index: x, db: db, batchRows: opts.BatchRows, progress: opts.Progress}
	err := b.build(ctx)
	if errors.Is(err, model.ErrQuota) {
		return errors.Join(err, t.abandon(ctx, db, b.builds))
	}
	return err
}

// builder adds rows to one generation of an index.
type builder struct {
	table *core
	index *index
	db    model.DB
	// record is the index's record as the builder has found it.
	record    indexRecord
	batchRows int
	progress  func(rows int)
	// keepsPending makes a row that can't be indexed stay pending without an error. In the index's first build,
	// such a row is an error all the same, because that program has yet to start and may be the wrong one.
	keepsPending bool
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

func (b *builder) keys() indexKeys { return b.table.indexKeys(b.index.name, b.record) }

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
func (b *builder) start(ctx context.Context) (r indexRecord, err error) {
	err = maintain(ctx, b.db, func(tx *txn.Tx) (err error) {
		r, err = b.begin(tx)
		return err
	})
	b.record = r
	if err != nil || r.Built() {
		return r, err
	}
	// An interrupted drop or a restore may have left keys.
	return r, b.table.purge(ctx, b.db, b.index.name, max(r.Generation, 1)-1)
}

// resume does what remains of a build. r is the result of start.
func (b *builder) resume(ctx context.Context, r indexRecord) error {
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

// finish adds the pending rows to an index that is built.
func (b *builder) finish(ctx context.Context) error {
	if _, err := b.catchUp(ctx); err != nil {
		return err
	}
	return maintain(ctx, b.db, b.settle)
}

// begin makes writers maintain the index, unless they already do.
func (b *builder) begin(tx *txn.Tx) (indexRecord, error) {
	c, err := b.table.openCatalog(tx)
	if err != nil {
		return indexRecord{}, err
	}
	r, recorded := c.Indexes[b.index.name]
	if r.Maintained() {
		return r, b.table.checkDefinition(b.index, r)
	}
	if b.firstUse && (!recorded || isUnwanted(r)) {
		return r, nil
	}
	next := newRecord(c, b.index, tablecatalog.Building)
	if r.Abandoned() {
		writeProgress(tx, b.table.indexKeys(b.index.name, next).Progress(), progress{First: true})
	}
	b.table.writeCatalog(tx, c.With(b.index.name, next))
	return next, nil
}

// readRecord fails if the builder's generation is no longer maintained.
func (b *builder) readRecord(tx *txn.Tx) (catalog, indexRecord, error) {
	c, err := b.table.readCatalog(inTx{tx})
	r := c.Indexes[b.index.name]
	isSame := r.Generation == b.record.Generation && r.Compact == b.record.Compact
	if err == nil && (!r.Maintained() || !isSame) {
		err = b.table.indexError(b.index.name, ErrNotBuilt, "%w", errDropped)
	}
	if err == nil {
		// The generations start over when the table is dropped, so another definition may have this one.
		err = b.table.checkDefinition(b.index, r)
	}
	return c, r, err
}

// batch is scan, and lets queries use the index after the last row.
func (b *builder) batch(tx *txn.Tx, limit *batchLimit) (more bool, err error) {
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
	b.table.writeCatalog(tx, c.With(b.index.name, r))
	return nil
}

// scan indexes the next rows and advances the build.
//
// It lists the rows untracked, so that busy rows cannot starve the build. That is safe because every
// write since begin has indexed or marked its row. A row can therefore cause only one conflict.
func (b *builder) scan(tx *txn.Tx, limit *batchLimit) (more bool, err error) {
	c, r, err := b.readRecord(tx)
	if err != nil {
		return false, err
	}
	at, err := readProgress(inTx{tx}, b.keys().Progress())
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
	rowKeys, more, err := limit.list(inTx{tx}.untracked(), b.table.rows, at.Next)
	if err != nil {
		return false, err
	}
	handled, err := b.listHandled(inTx{tx}.untracked(), rowKeys)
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
	writeProgress(tx, b.keys().Progress(), at)
	return more, nil
}

// listHandled returns the sorted keys of the rows of a batch that are indexed or pending.
func (b *builder) listHandled(from source, batch [][]byte) ([][]byte, error) {
	if len(batch) == 0 {
		return nil, nil
	}
	keys := b.keys()
	handled, err := listKeys(from, keys.Marks(), batch[0], len(batch))
	if err != nil {
		return nil, err
	}
	references := model.RangeOptions{
		From: bound(keys.ReferenceKey(batch[0])),
		To:   bound(successor(keys.ReferenceKey(batch[len(batch)-1]))),
	}
	for reference, err := range each(from, references) {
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
func (b *builder) indexOrMark(tx *txn.Tx, r indexRecord, at progress, rowKey []byte) error {
	change := entryChange{index: b.index.name, record: r, keys: b.table.indexKeys(b.index.name, r), rowKey: rowKey}
	err := b.indexRow(tx, change)
	if err == nil || tx.Err() != nil || !b.keepsPending {
		return err
	}
	if isFirstBuild(r, at) && !b.table.isLate(tx, join(b.table.rows, rowKey)) {
		return err
	}
	if b.table.checkSize(b.index.name, change.keys, rowKey, nil) != nil { // Even its mark would be too long.
		return err
	}
	row, _, err := inTx{tx}.get(join(b.table.rows, rowKey))
	if err != nil {
		return err
	}
	return b.table.markPending(tx, change, row.Lease)
}

// indexRow completes a change with the values of its stored row, and applies it.
// If it fails, it has written nothing.
func (b *builder) indexRow(tx *txn.Tx, change entryChange) error {
	t := b.table
	item, found, err := inTx{tx}.get(join(t.rows, change.rowKey))
	if !found {
		return err
	}
	b.lastRow = rowVersion{string(item.Key), item.ModRevision}
	if b.lastRow == b.largeRow {
		return b.table.errorOfRow(item.Key, b.tooLarge)
	}
	change.new, err = t.valuesOfRow(b.index, item)
	if err == nil {
		err = t.checkSize(b.index.name, change.keys, change.rowKey, change.new)
	}
	if err == nil {
		err = t.checkDeletableWith(tx, item.Key, change)
	}
	if err == nil {
		err = b.checkUnique(tx, item, change.new)
	}
	if err == nil {
		err = t.apply(tx, change, item.Lease)
	}
	return err
}

// checkUnique is checkStored with the record as the transaction has it now. An earlier row of the batch may have got
// a second entry, and the record from the start of the batch would say that the index has none.
func (b *builder) checkUnique(tx *txn.Tx, row model.Item, values []string) error {
	if !b.index.Unique {
		return nil
	}
	_, r, err := b.readRecord(tx)
	if err != nil {
		return err
	}
	return b.table.checkStored(inTx{tx}, b.index, b.table.indexKeys(b.index.name, r), row, values)
}
