package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// In a half-converted table, neither version can start. So a conversion is rehearsed before it changes a row. If it
// stops at a row all the same, the new version may replace that row; see rows.Table.Put.

// Convert runs what remains of a conversion and of its rehearsal.
func (t *Table) Convert(ctx context.Context, db model.DB, m schema.Migration, report func(rows int)) error {
	err := source.InBatches(ctx, db, source.MaxBatchRows, func(tx *txn.Tx, limit *source.BatchLimit) (bool, error) {
		return t.rehearseBatch(tx, m, limit)
	})
	if err == nil {
		err = t.Run(ctx, db, m, report)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	// The earlier version may now run again, so the next rehearsal has to start over.
	return errors.Join(err, source.Maintain(ctx, db, func(tx *txn.Tx) error {
		at, err := t.schema.ReadProgress(source.In(tx), t.schema.MigrationKey(m))
		if at.Checked != nil {
			tx.Delete(t.schema.MigrationKey(m))
		}
		return err
	}))
}

// rehearseBatch fails if one of the next rows can't be converted. It writes only its position.
func (t *Table) rehearseBatch(tx *txn.Tx, m schema.Migration, limit *source.BatchLimit) (more bool, _ error) {
	at, err := t.schema.ReadProgress(source.In(tx), t.schema.MigrationKey(m))
	if err != nil || at.Done || at.Rows > 0 {
		return false, err
	}
	c, err := t.schema.ReadCatalog(source.In(tx))
	from := source.In(tx).Untracked()
	if err := cmp.Or(err, from.Confirm()); err != nil {
		return false, err
	}
	for item, err := range source.Each(from, source.StartingAt(t.schema.Rows, at.Checked, limit.Size)) {
		if err != nil {
			return false, err
		}
		t.schema.StateAt(from).Owner.Migrating(func() { err = t.rehearseRow(c, m, item) })
		if err != nil {
			return false, fmt.Errorf("%w; no row was converted, so the earlier version can replace it", err)
		}
		limit.Add(len(item.Value))
		if limit.Reached() {
			at.Checked = source.Successor(t.schema.RowKey(item.Key))
			schema.WriteProgress(tx, t.schema.MigrationKey(m), at)
			return true, nil
		}
	}
	return false, nil
}

// rehearseRow makes the checks of a row's conversion that don't depend on other rows.
func (t *Table) rehearseRow(c tablecatalog.Catalog, m schema.Migration, item model.Item) error {
	data, err := t.owed.Converted(m, item)
	if errors.Is(err, schema.ErrDeleteRow) {
		return nil
	}
	if err != nil || bytes.Equal(data, item.Value) {
		return err
	}
	if len(data) > kvlimit.MaxValueBytes {
		return t.schema.ErrorOfRow(item.Key, &model.InvalidError{
			Field: "value", Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes, found %d", kvlimit.MaxValueBytes, len(data)),
		})
	}
	item.Value = data
	for _, x := range t.schema.Indexes() {
		r := c.Indexes[x.Name]
		if !r.Maintained() {
			continue // A later migration may change the row before this index is built.
		}
		values, err := t.schema.ValuesOfRow(x, item)
		if err == nil {
			err = t.schema.CheckSize(x.Name, t.schema.Layout(x.Name, r), t.schema.RowKey(item.Key), values)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
