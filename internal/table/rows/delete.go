package rows

import (
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Delete removes a row. It works from the catalog alone, so it needs no declared index.
func (t *Table) Delete(tx *txn.Tx, storeKey []byte) error {
	return tx.Internal().Write(t.schema.Name, func() error {
		c, err := t.schema.ReadCatalog(source.In(tx))
		if err != nil {
			return err
		}
		return t.deleteRow(tx, c, storeKey)
	})
}

func (t *Table) deleteRow(tx *txn.Tx, c tablecatalog.Catalog, storeKey []byte) error {
	t.prefetchWrite(tx, c, storeKey, nil)
	c = t.schema.LatestCatalog(tx, c)
	rowKey := t.schema.RowKey(storeKey)
	var changes []EntryChange
	for name, r := range c.Indexes {
		if !t.mayList(name, r, rowKey) { // Deleting a row that is too long to be indexed lets the build continue.
			continue
		}
		change, err := t.PlanEntries(tx, name, r, rowKey, nil)
		if err != nil {
			return err
		}
		changes = append(changes, change)
	}
	if err := t.replan(tx, c, storeKey, changes, false); err != nil {
		return err
	}
	for _, change := range changes { // They may share a reference, so all are planned first.
		change.deleteEntries(tx)
		tx.Delete(change.Keys.ReferenceKey(rowKey))
		if change.record.State == tablecatalog.Building {
			tx.Delete(change.markKey())
		}
	}
	if c.Format == tablecatalog.CompactFormat && len(c.Indexes) > 0 && len(changes) == 0 {
		// An unfinished purge may have left the row's values there.
		key := t.schema.Layout("", tablecatalog.Index{Compact: true}).ReferenceKey(rowKey)
		if len(key) <= kvlimit.MaxKeyBytes {
			tx.Delete(key)
		}
	}
	t.touchInvalid(tx, c)
	tx.Delete(storeKey)
	t.owed.DeleteMark(tx, c, storeKey)
	if !c.TTL {
		return nil
	}
	return t.releaseLease(tx, rowKey, 0)
}

// DeleteRows deletes rows, and makes the transaction conflict if one of them has changed.
func (t *Table) DeleteRows(tx *txn.Tx, c tablecatalog.Catalog, storeKeys [][]byte) error {
	if source.Prefetches(tx) { // prefetchRows would refuse the Drop of a table with other types.
		var plan source.ReadPlan
		for _, storeKey := range storeKeys {
			plan.Keys = append(plan.Keys, storeKey)
			t.PlanWrite(&plan, c, storeKey, nil)
		}
		plan.Fetch(tx)
	}
	for _, storeKey := range storeKeys {
		if _, _, err := source.In(tx).Get(storeKey); err != nil {
			return err
		}
		if err := t.deleteRow(tx, c, storeKey); err != nil {
			return err
		}
	}
	return nil
}
