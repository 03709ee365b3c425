package compare

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A changed index function would go unnoticed by counts, by uniqueness checks and by queries that find nothing. So each
// build of a program compares the values that an index lists for each row with those that it computes. Duplicates,
// unindexed rows and rows without values are no mismatch, because another version may have left them before a rollback.

const (
	// smallTableRows is the size up to which each process compares a table. A record would cost more than it saves.
	smallTableRows = 256
	// comparedPerBatch is the most rows that are compared at one revision.
	comparedPerBatch = 1000
	// awaitedRows is how many rows are compared before a call may use the index.
	awaitedRows = 10_000
	// comparedPerRecord is the most rows whose comparison a crash can waste.
	comparedPerRecord = 100_000
	// maxComparing limits the comparisons of a table that run in the background, in all stores together.
	maxComparing = 4
)

// comparing counts the comparisons that run in the background, by the name of their table.
var comparing txscope.Memo

// errNotComparable ends a comparison whose index the store no longer has, or has only in an uncommitted transaction.
var errNotComparable = errors.New("table: the index has changed during its comparison")

// comparison is what a process knows about one generation of an index in one store.
type comparison struct {
	// at is nil until the stored record has been read. It never passes a row that differs.
	at atomic.Pointer[tablecatalog.Progress]
	// batchLock has an element while a batch is compared, so that concurrent callers share the work.
	batchLock chan struct{}
	shared    *sharedComparison
}

// comparer advances a comparison.
type comparer struct {
	*comparison
	table  *Table
	index  *schema.Index
	record tablecatalog.Index
	db     model.DB
	level  model.ReadLevel
	// records is false for a read at a weak level, which must not wait for a write.
	records  bool
	progress func(rows int)
}

// Check fails if an index that is built differs from the table's rows. It waits for awaitedRows, and leaves
// the others to the background.
func (t *Table) Check(from source.Source, x *schema.Index, r tablecatalog.Index) error {
	c, err := t.beginComparison(from, x, r)
	if c == nil {
		return err
	}
	ctx, _ := from.Store()
	if err := c.await(ctx); err != nil {
		return err
	}
	c.continueInBackground(ctx)
	return nil
}

// HasFinished reports whether Check has nothing left to do for this generation of an index.
func (t *Table) HasFinished(from source.Source, x *schema.Index, r tablecatalog.Index) bool {
	known, err := t.comparisonOf(from, x, r)
	if err != nil {
		return false
	}
	at := known.at.Load()
	return at != nil && t.hasCompared(*at)
}

// await compares the rows that a call has to wait for.
func (c *comparer) await(ctx context.Context) error {
	if !c.mustAdvance(false) {
		return nil
	}
	select {
	case c.shared.awaiting <- struct{}{}:
		defer func() { <-c.shared.awaiting }()
		return c.advance(ctx, false)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// beginComparison returns nil if no rows remain to be compared, which it does itself in a small table.
func (t *Table) beginComparison(from source.Source, x *schema.Index, r tablecatalog.Index) (*comparer, error) {
	known, err := t.comparisonOf(from, x, r)
	if err != nil {
		return nil, err
	}
	at := known.at.Load()
	if at != nil && t.hasCompared(*at) {
		return nil, nil
	}
	if at == nil {
		done, err := t.compareAtOnce(from, x, t.schema.Layout(x.Name, r), known)
		if done || err != nil {
			return nil, err
		}
	}
	c := &comparer{comparison: known, table: t, index: x, record: r, records: !kvop.AllowsStale(from.Level())}
	_, c.db = from.Store()
	if source.MayBeStale(from) {
		revision, err := from.At()
		if err != nil {
			return nil, err
		}
		c.level = model.AtLeastRevision(revision) // A client's next read could reach a replica without the index.
	}
	return c, nil
}

// hasCompared reports whether a comparison has reached its end.
func (t *Table) hasCompared(at tablecatalog.Progress) bool {
	return at.Done || (t.schema.SkipFullComparison && at.Rows >= awaitedRows)
}

// compareAtOnce makes the comparisons that have no record, and reports whether this is one.
func (t *Table) compareAtOnce(
	from source.Source, x *schema.Index, keys tablecatalog.Layout, known *comparison,
) (done bool, _ error) {
	if isComparedIn(from, known) {
		return true, nil
	}
	denied, err := t.referencesDenied(from, keys)
	if err != nil {
		return false, err
	}
	var at tablecatalog.Progress
	if denied { // The user can only compare entries with their rows.
		err = t.entries.CheckEnds(from, x, keys, awaitedRows/2)
	} else {
		var rows int
		rows, err = from.Count(source.StartingAt(t.schema.Rows, nil, smallTableRows+1))
		if err != nil || rows == 0 || rows > smallTableRows {
			return rows == 0, err // An empty table proves nothing, so the next call looks again.
		}
		for !at.Done && err == nil {
			at, err = t.compareBatch(from, x, keys, at, smallTableRows)
		}
	}
	if err == nil {
		known.finishIn(from)
	}
	return true, err
}

// finishIn ends a comparison that has read all its rows from a source. The writes of a transaction may have hidden a
// mismatch, so the result holds for others only once it commits.
func (c *comparison) finishIn(from source.Source) {
	finish := func(model.Revision) { c.at.Store(&tablecatalog.Progress{Done: true}) }
	tx := source.WritableTx(from)
	if tx == nil {
		finish(0)
		return
	}
	tx.OnCommit(finish)
	source.SetNote(tx, c, true)
}

// isComparedIn reports whether a source is a transaction that has finished a comparison.
func isComparedIn(from source.Source, c *comparison) bool {
	tx := source.WritableTx(from)
	return tx != nil && source.NoteOf(tx, c) != nil
}

// advance compares all rows, or only awaitedRows and a mismatch that is known beyond those.
func (c *comparer) advance(ctx context.Context, all bool) error {
	for c.mustAdvance(all) {
		select {
		case c.batchLock <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		before, after, err := c.step(ctx, all)
		switch {
		case err == errNotComparable:
			return nil
		case errors.Is(err, model.ErrCompacted): // The next step has a newer revision.
			continue
		case err != nil:
			return err
		}
		if c.progress != nil && after.Rows > before.Rows {
			c.progress(after.Rows)
		}
		if c.records && isWorthRecording(before, after) {
			// A program without the right or the space to write compares the rows again at its next start.
			_ = c.writeRecord(ctx, after)
		}
	}
	return nil
}

func (c *comparer) mustAdvance(all bool) bool {
	switch at := c.at.Load(); {
	case at == nil:
		return true
	case c.table.hasCompared(*at):
		return false
	default:
		return all || at.Rows < awaitedRows || int64(at.Rows) < c.shared.mismatch.Load()
	}
}

func isWorthRecording(before, after tablecatalog.Progress) bool {
	switch {
	case before.Done != after.Done, before.Rows < awaitedRows && after.Rows >= awaitedRows:
		return true
	default:
		return before.Rows/comparedPerRecord != after.Rows/comparedPerRecord
	}
}

// step reads the stored record, or compares the next batch. It releases batchLock, which the caller must hold.
func (c *comparer) step(ctx context.Context, all bool) (before, after tablecatalog.Progress, err error) {
	defer func() { <-c.batchLock }()
	if !c.mustAdvance(all) { // Another caller has done the work.
		return before, before, nil
	}
	// A caller's transaction would not do, because its own writes hide rows, and it may never commit.
	from := source.AtLevel(ctx, c.db, c.level)
	if err := c.checkIndex(from); err != nil {
		return before, before, err
	}
	if c.at.Load() == nil {
		stored, err := c.readRecord(from)
		if err == nil {
			c.at.Store(&stored)
		}
		return stored, stored, err
	}
	before = *c.at.Load()
	size := comparedPerBatch
	if before.Rows < awaitedRows {
		size = min(size, awaitedRows-before.Rows)
	}
	after, err = c.table.compareBatch(from, c.index, c.keys(), before, size)
	if errors.Is(err, schema.ErrIndexMismatch) {
		c.shared.mismatch.Store(int64(after.Rows))
	}
	if err != nil {
		return before, before, err
	}
	c.at.Store(&after)
	return before, after, nil
}

func (c *comparer) keys() tablecatalog.Layout { return c.table.schema.Layout(c.index.Name, c.record) }

// checkIndex fails unless the source has the generation that is being compared.
func (c *comparer) checkIndex(from source.Source) error {
	r, err := c.table.currentRecord(from, c.index, c.record)
	if err == nil && !r.Built() {
		return errNotComparable
	}
	return err
}

// currentRecord reads the record of an index again, and returns a zero one if it is of another generation. A comparison
// needs it from the revision of its rows, because a restore invalidates an index and leaves the old entries.
func (t *Table) currentRecord(
	from source.Source, x *schema.Index, earlier tablecatalog.Index,
) (tablecatalog.Index, error) {
	stored, err := t.schema.ReadAnyCatalog(from)
	r := stored.Indexes[x.Name]
	if err != nil || r.Generation != earlier.Generation || r.Compact != earlier.Compact {
		return tablecatalog.Index{}, err
	}
	return r, nil
}

// continueInBackground compares the remaining rows, unless the table has too many such runs. A later call begins
// the run then, or after a failure. It also meets the mismatch that a run has found.
func (c *comparer) continueInBackground(ctx context.Context) {
	if c.at.Load() == nil || !c.mustAdvance(true) {
		return
	}
	running := txscope.Remember(&comparing, c.table.schema.Name, func() *atomic.Int32 { return new(atomic.Int32) })
	if running.Load() >= maxComparing {
		return
	}
	c.shared.rest.Start(ctx, c.db, nil, func(ctx context.Context) error {
		defer running.Add(-1)
		if running.Add(1) > maxComparing {
			return nil
		}
		return c.advance(ctx, true)
	})
}

// compareBatch compares up to size rows that follow a position with their references, and returns the next position.
func (t *Table) compareBatch(
	from source.Source, x *schema.Index, keys tablecatalog.Layout, at tablecatalog.Progress, size int,
) (tablecatalog.Progress, error) {
	rows := map[string]model.Item{}
	limit := source.BatchLimit{Size: size}
	var references model.RangeOptions
	at.Done = true
	for row, err := range source.Each(from, source.StartingAt(t.schema.Rows, at.Next, size+1)) {
		if err != nil {
			return at, err
		}
		if limit.Reached() {
			at.Done = false
			break
		}
		limit.Add(len(row.Value))
		rowKey := t.schema.RowKey(row.Key)
		if len(rows) == 0 {
			references.From = source.Bound(keys.ReferenceKey(rowKey))
		}
		rows[string(rowKey)] = row
		at.Pass(rowKey)
	}
	if len(rows) == 0 {
		return at, nil
	}
	lastKey := at.Next[:len(at.Next)-1]
	references.To = source.Bound(source.Successor(keys.ReferenceKey(lastKey)))
	var differing []model.Item
	for reference, err := range source.Each(from, references) {
		if err != nil {
			return at, err
		}
		row, found := rows[string(keys.RowOfReference(reference.Key))]
		// Another goroutine of the transaction may have written the row since it was read.
		if found && t.differs(x, keys, row, reference) && !source.Wrote(from, row.Key) {
			differing = append(differing, row)
		}
	}
	return at, t.checkRewritten(from, x, differing)
}

// differs reports whether a reference lists other values than its row has.
func (t *Table) differs(x *schema.Index, keys tablecatalog.Layout, row, reference model.Item) bool {
	listed, indexed := keys.Listed(reference)
	if !indexed {
		return false
	}
	values, err := t.schema.ValuesOfRow(x, row)
	return err == nil && !slices.Equal(values, listed.Values)
}

// checkRewritten fails unless an unfinished migration rewrites each of the rows, which replaces its entries too.
func (t *Table) checkRewritten(from source.Source, x *schema.Index, differing []model.Item) error {
	if len(differing) == 0 {
		return nil
	}
	unfinished, err := t.schema.UnfinishedMigrations(from)
	if err != nil {
		return err
	}
	for _, row := range differing {
		if !t.owed.MayRewrite(unfinished, row) {
			return t.schema.MismatchError(x, row.Key)
		}
	}
	return nil
}
