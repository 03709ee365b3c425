package rows

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Rewrite replaces a stored row with the data of its migration, under the same lease. byOldProgram says that an old
// program has created the row.
func (t *Table) Rewrite(tx *txn.Tx, c tablecatalog.Catalog, row model.Item, data []byte, byOldProgram bool) error {
	changes, err := t.planMigrated(tx, c, row, data, byOldProgram)
	if err != nil {
		return err
	}
	return t.writeRow(tx, c, row.Key, data, row.Lease, changes)
}

// planMigrated is planIndexes for a migration that replaces a stored row with data. It writes nothing.
func (t *Table) planMigrated(
	tx *txn.Tx, c tablecatalog.Catalog, item model.Item, data []byte, byOldProgram bool,
) ([]EntryChange, error) {
	return t.planIndexes(tx, c, item.Key, data, func(tx *txn.Tx, x *schema.Index, change *EntryChange) error {
		expired, err := t.IsExpired(source.In(tx), change.RowKey, item.Lease)
		if err != nil || expired || !change.record.Maintained() {
			return err
		}
		// The builds that follow the migrations check the rows that have no entries.
		_, err = t.checkEntries(tx, x, change)
		// Like any duplicate from an old version, it must not stop a rollout.
		if byOldProgram && errors.Is(err, schema.ErrDuplicate) {
			change.unindexed = true
			return nil
		}
		return err
	})
}

// replaceUnconvertible puts the row at which a conversion has stopped, and moves the conversion past it, so that the
// new value is not converted. For any other row it returns refusal. REQUIRES: MustConvert has returned true.
func (t *Table) replaceUnconvertible(
	tx *txn.Tx, c tablecatalog.Catalog, row EncodedRow, opts putRequest, refusal error,
) error {
	unfinished, err := t.schema.UnfinishedMigrations(source.In(tx))
	if err != nil {
		return err
	}
	m := unfinished[0]
	at, err := t.schema.ReadProgress(source.In(tx), t.schema.MigrationKey(m))
	if err != nil || at.Rows == 0 { // Until it has begun, the table belongs to the earlier version.
		return cmp.Or(err, refusal)
	}
	var next model.Item
	for next, err = range tx.Range(source.StartingAt(t.schema.Rows, at.Next, 1)) {
		if err != nil {
			return err
		}
	}
	// A good row must not escape its conversion: the caller may have read it as a V, and be putting it back.
	if !bytes.Equal(next.Key, row.StoreKey) || t.canConvert(tx, c, m, next) {
		return refusal
	}
	if err := t.putAdmitted(tx, c, row.StoreKey, row.Data, opts); err != nil {
		return err
	}
	at.Pass(t.schema.RowKey(row.StoreKey))
	schema.WriteProgress(tx, t.schema.MigrationKey(m), at)
	return nil
}

// canConvert reports whether a conversion would pass a stored row now.
func (t *Table) canConvert(tx *txn.Tx, c tablecatalog.Catalog, m schema.Migration, item model.Item) bool {
	data, err := t.owed.Converted(m, item)
	if err == nil && !bytes.Equal(data, item.Value) {
		_, err = t.planMigrated(tx, c, item, data, false)
	}
	return err == nil || errors.Is(err, schema.ErrDeleteRow)
}
