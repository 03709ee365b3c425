package table

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// uniqueCheck fails if a change would give a unique index a duplicate.
type uniqueCheck func(*txn.Tx, *index, *entryChange) error

// enforceUnique fails if a put adds a value to a unique index that another row has, whether or not that
// row has been indexed.
func (t *core) enforceUnique(tx *txn.Tx, x *index, change *entryChange) error {
	added, err := t.checkEntries(tx, x, change)
	if len(added) == 0 {
		return err
	}
	if err := t.checkLateRows(tx, x, change.rowKey, added); err != nil {
		return err
	}
	// Writers that declare the index conflict on its entries, or on the guard. The others enforce nothing,
	// so there is no point in conflicting with them.
	from := inTx{tx}.untracked()
	r := change.record
	if r.State != tablecatalog.Ready {
		if err := from.confirm(); err != nil {
			return err
		}
	}
	if r.Built() {
		if drift := t.checkCompared(from, x, r); drift != nil {
			return errors.Join(from.confirm(), t.checkRows(from, x, change.rowKey, added, nil))
		}
	}
	if err != nil || (r.State == tablecatalog.Ready && !r.Rebuild && !r.Lagging) {
		return err
	}
	return t.checkUnindexed(tx, x, change, added)
}

// checkUnindexed fails if a row that has no entries has one of the added values.
func (t *core) checkUnindexed(tx *txn.Tx, x *index, change *entryChange, added []string) error {
	from := inTx{tx}.untracked()
	r := change.record
	// If the index can't be brought up to date, the checks below only take longer.
	if _, err := t.refresh(from, x, r); err != nil && tx.Err() != nil {
		return err
	}
	if err := t.awaitBuild(from, x, r); err != nil {
		return err
	}
	if !r.Maintained() {
		if _, _, err := (inTx{tx}).get(change.keys.Guard()); err != nil {
			return err
		}
		tx.Put(change.keys.Guard(), nil)
		return t.checkRows(from, x, change.rowKey, added, nil)
	}
	for row, err := range t.pendingRows(from, r, change.keys) {
		if err == nil {
			err = t.checkRow(from, x, change.rowKey, added, row)
		}
		if err != nil {
			return err
		}
	}
	if r.Built() {
		return nil
	}
	at, err := readProgress(from, change.keys.Progress())
	if err != nil {
		return err
	}
	return t.checkRows(from, x, change.rowKey, added, at.Next)
}

// checkEntries returns the values that a change adds to its row, and fails if another row has an entry
// for one of them. A duplicate that the row had before is no fault of this write: the row stays pending.
func (t *core) checkEntries(tx *txn.Tx, x *index, change *entryChange) (added []string, err error) {
	// An expired row keeps its entries, although other rows may take its values.
	settled := change.indexed && change.oldLease == 0
	had := change.old.Values
	if !settled {
		had = nil
		if row, found, err := t.getRow(inTx{tx}, join(t.rows, change.rowKey)); err != nil {
			return nil, err
		} else if found {
			had, _ = t.valuesOfRow(x, row) // A row that can't be decoded has no values.
		}
	}
	added = slices.DeleteFunc(slices.Clone(change.new), func(value string) bool { return contains(had, value) })
	for _, value := range change.new {
		if !change.record.Maintained() || (settled && contains(had, value)) {
			continue
		}
		err := t.checkHolders(inTx{tx}, x, change.keys, change.rowKey, value)
		if errors.Is(err, ErrDuplicate) && contains(had, value) {
			change.pending = true
		} else if err != nil {
			return added, err
		}
	}
	return added, nil
}

// checkStored fails if the index is unique, and a stored row shares one of its values with another.
func (t *core) checkStored(from source, x *index, keys indexKeys, row model.Item, values []string) error {
	if !x.Unique {
		return nil
	}
	expired, err := t.isExpired(from, t.rowKey(row.Key), row.Lease)
	for i := 0; i < len(values) && !expired && err == nil; i++ {
		err = t.checkHolders(from, x, keys, t.rowKey(row.Key), values[i])
	}
	return err
}

// checkHolders fails if another row has an entry for value, and has not expired. In a transaction, the
// read conflicts with a concurrent insert.
func (t *core) checkHolders(from source, x *index, keys indexKeys, rowKey []byte, value string) error {
	prefix := keys.ValuePrefix(value)
	if len(prefix) > kvlimit.MaxKeyBytes {
		return nil
	}
	if keys.OneKeyPerValue() {
		entry, found, err := from.get(prefix)
		if !found || err != nil {
			return err
		}
		_, holder := keys.Split(entry)
		return t.checkHolder(from, x, rowKey, value, holder, entry.Lease)
	}
	// The value usually has no entry, and a count is cheaper than a scan, also for the commit.
	if count, err := from.count(model.RangeOptions{Prefix: prefix}); count == 0 || err != nil {
		return err
	}
	return t.checkEntriesUnder(from, x, keys, rowKey, value)
}

func (t *core) checkEntriesUnder(from source, x *index, keys indexKeys, rowKey []byte, value string) error {
	for entry, err := range each(from, model.RangeOptions{Prefix: keys.ValuePrefix(value)}) {
		if err == nil {
			_, holder := keys.Split(entry)
			err = t.checkHolder(from, x, rowKey, value, holder, entry.Lease)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRows reads the table from the row key first on, and fails if another row has one of the values once it is
// migrated.
func (t *core) checkRows(from source, x *index, rowKey []byte, values []string, first []byte) error {
	for row, err := range t.migratedRows(from, first) {
		if err == nil {
			err = t.checkRow(from, x, rowKey, values, row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// migratedRows yields the rows from the row key first on, as their migrations leave them. It writes nothing.
func (t *core) migratedRows(from source, first []byte) iter.Seq2[model.Item, error] {
	rows := startingAt(t.rows, first, 0)
	declared := t.declaredMigrations()
	if len(declared) == 0 {
		return each(from, rows)
	}
	return func(yield func(model.Item, error) bool) {
		s, err := t.readMigrations(from)
		if err != nil {
			yield(model.Item{}, err)
			return
		}
		var markOf relatedKeys
		if s.marked {
			markOf = func(row model.Item) [][]byte { return t.markKeys(row.Key) }
		}
		for chunk, err := range scanAhead(from, rows, markOf) {
			if err != nil {
				yield(model.Item{}, err)
				return
			}
			for _, row := range chunk {
				var mark rowMark
				if s.marked {
					mark, err = t.readMark(from, row)
				}
				late := t.migrateInMemory(s.owed(declared, t.rowKey(row.Key), mark), row)
				if (err != nil || !late.deleted) && !yield(late.Item, err) {
					return
				}
			}
		}
	}
}

// checkRow fails if other is another row that has one of the values.
func (t *core) checkRow(from source, x *index, rowKey []byte, values []string, other model.Item) error {
	taken, _ := t.valuesOfRow(x, other) // A build or a query reports a row that can't be decoded.
	for _, value := range taken {
		if contains(values, value) {
			return t.checkHolder(from, x, rowKey, value, t.rowKey(other.Key), other.Lease)
		}
	}
	return nil
}

// checkHolder returns a *DuplicateError, unless the row that holds value is the same row or has expired.
func (t *core) checkHolder(
	from source, x *index, rowKey []byte, value string, holder []byte, lease model.LeaseID,
) error {
	if bytes.Equal(holder, rowKey) {
		return nil
	}
	if expired, err := t.isExpired(from, holder, lease); expired || err != nil {
		return err
	}
	key, _ := t.parseKey(rowKey) // The caller has encoded or decoded it.
	other, err := t.decodeKey(join(t.rows, holder))
	if err != nil {
		return err
	}
	return &DuplicateError{Table: t.name, Index: x.name, Value: x.decode(value), Key: key, Other: other}
}
