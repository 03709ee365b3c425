package table

import (
	"bytes"
	"cmp"
	"context"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A program that lacks an index can't compute a row's entries. It removes them, and marks the row as
// pending. Programs that have the index read the pending rows along with the entries, and index them
// once there are more than a few.
const (
	fewPending = 16
	// From manyPending rows on, a caller waits until they are indexed instead of reading them.
	manyPending = 256
	// maxRestarts limits how often one transaction or query starts over after updating an index.
	maxRestarts = 3
)

// emptyProgress is the encoded position at which a build begins.
var emptyProgress = []byte{0x80}

// markPending replaces a row's entries with a mark.
func (t *core) markPending(tx *txn.Tx, change entryChange, lease model.LeaseID) error {
	if change.indexed {
		if err := t.unindex(tx, change, lease); err != nil {
			return err
		}
	}
	tx.PutWith(change.markKey(), nil, model.PutOptions{Lease: lease})
	if change.record.State != tablecatalog.Ready {
		return nil
	}
	return t.changeRecord(tx, change.index, func(r *indexRecord) {
		r.State = tablecatalog.Building
		r.Lagging = true
	})
}

// pendingRows yields the rows that are marked in an index.
func (t *core) pendingRows(from source, r indexRecord, keys indexKeys) iter.Seq2[model.Item, error] {
	return func(yield func(model.Item, error) bool) {
		if r.State != tablecatalog.Building {
			return
		}
		for marked, err := range t.markedRows(from, keys.Marks()) {
			if !yield(marked.row, err) {
				return
			}
		}
	}
}

type markedRow struct{ mark, row model.Item }

// markedRows yields the rows that have a key under the prefix marks. An error is the last element.
func (t *core) markedRows(from source, marks string) iter.Seq2[markedRow, error] {
	return func(yield func(markedRow, error) bool) {
		rowOf := func(mark model.Item) [][]byte { return replacePrefix([]model.Item{mark}, marks, t.rows) }
		for chunk, err := range scanAhead(from, startingAt(marks, nil, 0), rowOf) {
			for err == nil && len(chunk) > 0 {
				var rows []model.Item
				if rows, err = getLeading(from, replacePrefix(chunk, marks, t.rows)); err != nil {
					break
				}
				for i, row := range rows {
					row.Key = bytes.Clone(row.Key) // A caller that keeps the key must not keep the value with it.
					if row.Key != nil && !yield(markedRow{chunk[i], row}, nil) {
						return
					}
				}
				chunk = chunk[len(rows):]
			}
			if err != nil {
				yield(markedRow{}, err)
				return
			}
		}
	}
}

// replacePrefix returns the keys of items with another prefix.
func replacePrefix(items []model.Item, old, new string) [][]byte {
	keys := make([][]byte, len(items))
	for i, item := range items {
		keys[i] = join(new, item.Key[len(old):])
	}
	return keys
}

// refresh builds an index that a restore has invalidated, or indexes its pending rows if they are many.
// It then restarts the source, which in a transaction is an error. It does neither for a read at a weak level,
// which must not write or wait for a quorum.
func (t *core) refresh(from source, x *index, r indexRecord) (restarted bool, err error) {
	if r.State == tablecatalog.Ready && !r.Rebuild && !r.Lagging {
		return false, nil
	}
	ctx, db := from.store()
	b := builder{table: t, index: x, db: db, record: r}
	// A stored catalog lacks Marks and Lagging if release 0.3 was the last to rewrite it.
	if r.State == tablecatalog.Building && !r.Marks && !r.Lagging && !r.Rebuild {
		reset, _, err := from.untracked().get(b.keys().ReleasedProgress())
		if err != nil {
			return false, err
		}
		r.Rebuild = bytes.Equal(reset.Value, emptyProgress)
	}
	weak := kvop.AllowsStale(from.level())
	if r.Rebuild && weak {
		return false, t.indexError(x.name, ErrNotBuilt, "a restore has invalidated it; call Prepare")
	}
	if r.Rebuild {
		b.keepsPending = true // The query reports a row that can't be indexed.
		if err := b.build(ctx); err != nil {
			return false, t.indexError(x.name, ErrNotBuilt, "building it again: %w", err)
		}
		return true, from.restart()
	}
	if weak || !r.Lagging || from.restarts() >= maxRestarts {
		return false, nil
	}
	pending, err := from.untracked().count(startingAt(b.keys().Marks(), nil, manyPending))
	if err != nil || pending <= fewPending {
		return false, err
	}
	turn := t.workAt(ctx, db).catchingUp
	if pending < manyPending && len(turn) > 0 {
		return false, nil
	}
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return false, from.fail(ctx.Err())
	}
	// After a failure, such as a missing right to write, the caller reads the pending rows instead.
	indexed, err := b.catchUp(ctx)
	// An Update that read the marks at its old revision could not commit.
	_, tracked := asUpdate(from)
	if (err != nil && indexed == 0) || (pending < manyPending && !tracked) {
		return false, nil
	}
	return true, from.restart()
}

// catchUp passes once over the pending rows, and returns how many it has indexed. Rows that can't be
// indexed stay pending, and the error describes the first of them.
func (b *builder) catchUp(ctx context.Context) (indexed int, err error) {
	var next []byte
	var stuck error
	marks := b.keys().Marks()
	err = b.indexInBatches(ctx, func(tx *txn.Tx, limit *batchLimit) (more bool, err error) {
		_, r, err := b.readRecord(tx)
		if err != nil {
			return false, err
		}
		rowKeys, err := listKeys(inTx{tx}.untracked(), marks, next, limit.size)
		if len(rowKeys) == 0 {
			return false, err
		}
		b.table.prefetchRows(tx, b.table.storeKeys(rowKeys))
		var problem error
		done := 0
		for i := 0; i < len(rowKeys) && !limit.reached(); i++ {
			rowKey := rowKeys[i]
			row, _, err := inTx{tx}.get(join(b.table.rows, rowKey))
			if err != nil {
				return false, err
			}
			limit.add(len(row.Value))
			change, err := b.table.planEntries(tx, b.index.name, r, rowKey, nil)
			if err == nil {
				err = b.indexRow(tx, change)
			}
			if err != nil {
				problem = cmp.Or(problem, afterBatches(err))
				continue
			}
			tx.Delete(join(marks, rowKey))
			done++
		}
		tx.OnCommit(func(model.Revision) {
			next = successor(rowKeys[limit.rows-1])
			stuck = cmp.Or(stuck, problem)
			indexed += done
			b.report(b.scanned + indexed)
		})
		return limit.reached(), nil
	})
	if b.keepsPending {
		return indexed, err
	}
	return indexed, cmp.Or(err, stuck)
}

// settle makes a lagging index ready if no row is pending.
func (b *builder) settle(tx *txn.Tx) error {
	c, r, err := b.readRecord(tx)
	if err != nil || !r.Lagging {
		return err
	}
	if empty, err := isEmpty(inTx{tx}, b.keys().Marks()); !empty || err != nil {
		return err
	}
	r.State = tablecatalog.Ready
	r.Lagging = false
	b.table.writeCatalog(tx, c.With(b.index.name, r))
	return nil
}
