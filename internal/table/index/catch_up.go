package index

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A program that lacks an index can't compute a row's entries. It removes them, and marks the row as
// unindexed. Programs that have the index read the unindexed rows along with the entries, and index them
// once there are more than a few.
const (
	fewUnindexed = 16
	// From manyUnindexed rows on, a caller waits until they are indexed instead of reading them.
	manyUnindexed = 256
)

// Refresh builds an index that a restore has invalidated, or indexes its unindexed rows if they are many.
// It then restarts the source, which in a transaction is an error. It does neither for a read at a weak level,
// which must not write or wait for a quorum.
func (t *Table) Refresh(from source.Source, x *schema.Index, r tablecatalog.Index) (restarted bool, err error) {
	if r.State == tablecatalog.Ready && !r.Rebuild && !r.Lagging {
		return false, nil
	}
	ctx, db := from.Store()
	b := builder{table: t, index: x, db: db, record: r}
	weak := kvop.AllowsStale(from.Level())
	if r.Rebuild && weak {
		return false, t.schema.IndexError(x.Name, schema.ErrNotBuilt, "a restore has invalidated it; call Prepare")
	}
	if r.Rebuild {
		b.skipsBadRows = true // The query reports a row that can't be indexed.
		if err := b.build(ctx); err != nil {
			return false, t.schema.IndexError(x.Name, schema.ErrNotBuilt, "building it again: %w", err)
		}
		return true, from.Restart()
	}
	if weak || !r.Lagging || from.Restarts() >= source.MaxRestarts {
		return false, nil
	}
	unindexed, err := from.Untracked().Count(source.StartingAt(b.keys().Marks(), nil, manyUnindexed))
	if err != nil || unindexed <= fewUnindexed {
		return false, err
	}
	lock := t.indexWorkAt(ctx, db).catchingUp
	if unindexed < manyUnindexed && len(lock) > 0 {
		return false, nil
	}
	select {
	case lock <- struct{}{}:
		defer func() { <-lock }()
	case <-ctx.Done():
		return false, from.Fail(ctx.Err())
	}
	// After a failure, such as a missing right to write, the caller reads the unindexed rows instead.
	indexed, err := b.catchUp(ctx)
	// An Update that read the marks at its old revision could not commit.
	_, tracked := source.AsUpdate(from)
	if (err != nil && indexed == 0) || (unindexed < manyUnindexed && !tracked) {
		return false, nil
	}
	return true, from.Restart()
}

// catchUp passes once over the unindexed rows, and returns how many it has indexed. Rows that can't be
// indexed stay unindexed, and the error describes the first of them.
func (b *builder) catchUp(ctx context.Context) (indexed int, err error) {
	var next []byte
	var stuck error
	marks := b.keys().Marks()
	err = b.indexInBatches(ctx, func(tx *txn.Tx, limit *source.BatchLimit) (more bool, err error) {
		_, r, err := b.readRecord(tx)
		if err != nil {
			return false, err
		}
		rowKeys, err := source.ListKeys(source.In(tx).Untracked(), marks, next, limit.Size)
		if len(rowKeys) == 0 {
			return false, err
		}
		b.table.rows.PrefetchRows(tx, b.table.schema.StoreKeys(rowKeys))
		var problem error
		done := 0
		for i := 0; i < len(rowKeys) && !limit.Reached(); i++ {
			rowKey := rowKeys[i]
			row, _, err := source.In(tx).Get(source.Join(b.table.schema.Rows, rowKey))
			if err != nil {
				return false, err
			}
			limit.Add(len(row.Value))
			change, err := b.table.rows.PlanEntries(tx, b.index.Name, r, rowKey, nil)
			if err == nil {
				err = b.indexRow(tx, change)
			}
			if err != nil {
				problem = cmp.Or(problem, source.AfterBatches(err))
				continue
			}
			tx.Delete(source.Join(marks, rowKey))
			done++
		}
		tx.OnCommit(func(model.Revision) {
			next = source.Successor(rowKeys[limit.Rows-1])
			stuck = cmp.Or(stuck, problem)
			indexed += done
			b.report(b.scanned + indexed)
		})
		return limit.Reached(), nil
	})
	if b.skipsBadRows {
		return indexed, err
	}
	return indexed, cmp.Or(err, stuck)
}

// markReady makes a lagging index ready if no row is unindexed.
func (b *builder) markReady(tx *txn.Tx) error {
	c, r, err := b.readRecord(tx)
	if err != nil || !r.Lagging {
		return err
	}
	if empty, err := source.IsEmpty(source.In(tx), b.keys().Marks()); !empty || err != nil {
		return err
	}
	r.State = tablecatalog.Ready
	r.Lagging = false
	b.table.schema.WriteCatalog(tx, c.With(b.index.Name, r))
	return nil
}
