package compare

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// CheckBuilt fails if an index that is built differs from the table's rows. Without all, it stops where Check
// stops waiting. It leaves nothing to the background.
func (t *Table) CheckBuilt(
	ctx context.Context, db model.DB, x *schema.Index, r tablecatalog.Index, all bool, report func(rows int),
) error {
	var c *comparer
	err := txn.Read(ctx, db, func(tx *txn.Tx) error {
		current, err := t.currentRecord(source.In(tx), x, r)
		if !current.Built() {
			return err
		}
		c, err = t.beginComparison(source.In(tx), x, r)
		return err
	})
	if err != nil || c == nil {
		return err
	}
	c.progress = report
	return c.advance(ctx, all)
}

// CheckUnfinished compares the rows that a build has passed. That proves nothing about the finished index, so it is
// not remembered. Without all, it compares only the first rows.
func (t *Table) CheckUnfinished(
	ctx context.Context, db model.DB, x *schema.Index, r tablecatalog.Index, all bool,
) error {
	keys := t.schema.Layout(x.Name, r)
	return txn.Read(ctx, db, func(tx *txn.Tx) error {
		from := source.In(tx)
		if current, err := t.currentRecord(from, x, r); !current.Maintained() {
			return err
		}
		if denied, err := t.referencesDenied(from, keys); denied || err != nil {
			return err // The user can't continue the build either.
		}
		build, err := t.schema.ReadProgress(from, keys.Progress())
		rows := max(build.Rows, smallTableRows)
		if !all || t.schema.SkipFullComparison {
			rows = min(rows, awaitedRows)
		}
		for at := (tablecatalog.Progress{}); err == nil && !at.Done && at.Rows < rows; {
			at, err = t.compareBatch(from, x, keys, at, min(comparedPerBatch, rows-at.Rows))
		}
		return err
	})
}
