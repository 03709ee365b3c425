package rows

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// uniqueCheck fails if a change would give a unique index a duplicate.
type uniqueCheck func(*txn.Tx, *schema.Index, *EntryChange) error

// enforceUnique fails if a put adds a value to a unique index that another row has, whether or not that
// row has been indexed.
func (t *Table) enforceUnique(tx *txn.Tx, x *schema.Index, change *EntryChange) error {
	added, err := t.checkEntries(tx, x, change)
	if len(added) == 0 {
		return err
	}
	if err := t.checkUnmigrated(tx, x, change.RowKey, added); err != nil {
		return err
	}
	// Writers that declare the index conflict on its entries, or on the guard. The others enforce nothing,
	// so there is no point in conflicting with them.
	from := source.In(tx).Untracked()
	r := change.record
	if r.State != tablecatalog.Ready {
		if err := from.Confirm(); err != nil {
			return err
		}
	}
	if r.Built() {
		if drift := t.compare.Check(from, x, r); drift != nil {
			return errors.Join(from.Confirm(), t.checkRows(from, x, change.RowKey, added, nil))
		}
	}
	if err != nil || (r.State == tablecatalog.Ready && !r.Rebuild && !r.Lagging) {
		return err
	}
	return t.checkUnindexed(tx, x, change, added)
}

// checkUnindexed fails if a row that has no entries has one of the added values.
func (t *Table) checkUnindexed(tx *txn.Tx, x *schema.Index, change *EntryChange, added []string) error {
	from := source.In(tx).Untracked()
	r := change.record
	// If the index can't be brought up to date, the checks below only take longer.
	if _, err := t.indexer.Refresh(from, x, r); err != nil && tx.Err() != nil {
		return err
	}
	if err := t.indexer.AwaitBuild(from, x, r); err != nil {
		return err
	}
	if !r.Maintained() {
		if _, _, err := source.In(tx).Get(change.Keys.Guard()); err != nil {
			return err
		}
		tx.Put(change.Keys.Guard(), nil)
		return t.checkRows(from, x, change.RowKey, added, nil)
	}
	for row, err := range t.UnindexedRows(from, r, change.Keys) {
		if err == nil {
			err = t.CheckRow(from, x, change.RowKey, added, row)
		}
		if err != nil {
			return err
		}
	}
	if r.Built() {
		return nil
	}
	at, err := t.schema.ReadProgress(from, change.Keys.Progress())
	if err != nil {
		return err
	}
	return t.checkRows(from, x, change.RowKey, added, at.Next)
}

// checkEntries returns the values that a change adds to its row, and fails if another row has an entry
// for one of them. A duplicate that the row had before is no fault of this write: the row stays unindexed.
func (t *Table) checkEntries(tx *txn.Tx, x *schema.Index, change *EntryChange) (added []string, err error) {
	// An expired row keeps its entries, although other rows may take its values.
	isCurrent := change.indexed && change.oldLease == 0
	had := change.Old.Values
	if !isCurrent {
		had = nil
		if row, found, err := t.Get(source.In(tx), source.Join(t.schema.Rows, change.RowKey)); err != nil {
			return nil, err
		} else if found {
			had, _ = t.schema.ValuesOfRow(x, row) // A row that can't be decoded has no values.
		}
	}
	added = slices.DeleteFunc(slices.Clone(change.New), func(value string) bool { return contains(had, value) })
	for _, value := range change.New {
		if !change.record.Maintained() || (isCurrent && contains(had, value)) {
			continue
		}
		err := t.CheckHolders(source.In(tx), x, change.Keys, change.RowKey, value)
		if errors.Is(err, schema.ErrDuplicate) && contains(had, value) {
			change.unindexed = true
		} else if err != nil {
			return added, err
		}
	}
	return added, nil
}

// CheckStored fails if the index is unique, and a stored row shares one of its values with another.
func (t *Table) CheckStored(
	from source.Source, x *schema.Index, keys tablecatalog.Layout, row model.Item, values []string,
) error {
	if !x.Unique {
		return nil
	}
	expired, err := t.IsExpired(from, t.schema.RowKey(row.Key), row.Lease)
	for i := 0; i < len(values) && !expired && err == nil; i++ {
		err = t.CheckHolders(from, x, keys, t.schema.RowKey(row.Key), values[i])
	}
	return err
}

// CheckHolders fails if another row has an entry for value, and has not expired. In a transaction, the
// read conflicts with a concurrent insert.
func (t *Table) CheckHolders(
	from source.Source, x *schema.Index, keys tablecatalog.Layout, rowKey []byte, value string,
) error {
	prefix := keys.ValuePrefix(value)
	if len(prefix) > kvlimit.MaxKeyBytes {
		return nil
	}
	if keys.OneKeyPerValue() {
		entry, found, err := from.Get(prefix)
		if !found || err != nil {
			return err
		}
		_, holder := keys.Split(entry)
		return t.CheckHolder(from, x, rowKey, value, holder, entry.Lease)
	}
	// The value usually has no entry, and a count is cheaper than a scan, also for the commit.
	if count, err := from.Count(model.RangeOptions{Prefix: prefix}); count == 0 || err != nil {
		return err
	}
	return t.checkEntriesUnder(from, x, keys, rowKey, value)
}

func (t *Table) checkEntriesUnder(
	from source.Source, x *schema.Index, keys tablecatalog.Layout, rowKey []byte, value string,
) error {
	for entry, err := range source.Each(from, model.RangeOptions{Prefix: keys.ValuePrefix(value)}) {
		if err == nil {
			_, holder := keys.Split(entry)
			err = t.CheckHolder(from, x, rowKey, value, holder, entry.Lease)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRows reads the table from the row key first on, and fails if another row has one of the values once it is
// migrated.
func (t *Table) checkRows(from source.Source, x *schema.Index, rowKey []byte, values []string, first []byte) error {
	for row, err := range t.owed.ScanMigrated(from, first) {
		if err == nil {
			err = t.CheckRow(from, x, rowKey, values, row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CheckRow fails if other is another row that has one of the values.
func (t *Table) CheckRow(from source.Source, x *schema.Index, rowKey []byte, values []string, other model.Item) error {
	taken, _ := t.schema.ValuesOfRow(x, other) // A build or a query reports a row that can't be decoded.
	for _, value := range taken {
		if contains(values, value) {
			return t.CheckHolder(from, x, rowKey, value, t.schema.RowKey(other.Key), other.Lease)
		}
	}
	return nil
}

// CheckHolder reports a duplicate, unless the row that holds value is the same row or has expired.
func (t *Table) CheckHolder(
	from source.Source, x *schema.Index, rowKey []byte, value string, holder []byte, lease model.LeaseID,
) error {
	if bytes.Equal(holder, rowKey) {
		return nil
	}
	if expired, err := t.IsExpired(from, holder, lease); expired || err != nil {
		return err
	}
	return t.schema.DuplicateError(x, value, rowKey, holder)
}

// checkUnmigrated fails if a migration gives another row one of the values that a put adds to a unique index.
func (t *Table) checkUnmigrated(tx *txn.Tx, x *schema.Index, rowKey []byte, added []string) error {
	if len(t.schema.Migrations()) == 0 {
		return nil
	}
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil || !c.Marked() {
		return err
	}
	from := source.In(tx).Untracked()
	s, err := t.owed.StateForRead(from)
	if err != nil || !s.Marked {
		return err
	}
	var unmigrated owed.MigratedRows
	if schema.HasConversion(s.Unfinished(t.schema.Migrations())) {
		unmigrated, err = t.owed.ReadUnmigrated(from, s)
	} else {
		unmigrated, _, err = t.migrator.SettleOrRead(from, s, false)
	}
	if err != nil {
		return err
	}
	for row := range unmigrated.Sorted() {
		if row.Deleted || row.Err != nil {
			continue
		}
		if err := t.CheckRow(from, x, rowKey, added, row.Item); err != nil {
			return err
		}
	}
	return nil
}
