package rows

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// EntryChange replaces the entries of one row in one index.
type EntryChange struct {
	index  string
	record tablecatalog.Index
	Keys   tablecatalog.Layout
	RowKey []byte
	// indexed reports whether the row's reference lists the index. Old and oldLease are its values and lease.
	indexed  bool
	Old      tablecatalog.Listing
	oldLease model.LeaseID
	New      []string
	// unindexed is set if the row gets a mark instead of entries.
	unindexed bool
}

func contains(sorted []string, value string) bool {
	_, found := slices.BinarySearch(sorted, value)
	return found
}

const (
	// releasedValues is the most values that release 0.6 accepts for a row in one index.
	releasedValues = 1024
	// spareKeys is more than the keys, other than entries, that a delete uses for its row and for each index.
	spareKeys = 8
	// deleteOverhead is what the delete of a key adds to a log entry.
	deleteOverhead = 8
)

// checkDeletable fails if one transaction could not delete a row after these changes, one for each of its indexes.
// The limits of the running transaction don't ensure that, because the row may keep entries from earlier ones.
func (t *Table) checkDeletable(storeKey []byte, changes []EntryChange) error {
	if !slices.ContainsFunc(changes, func(c EntryChange) bool { return len(c.New) > releasedValues }) {
		return nil // Programs may rely on storing such a row.
	}
	spare := spareKeys * (1 + len(changes))
	maxEntries := kvlimit.MaxOps - spare
	maxSize := kvlimit.MaxEntryBytes - spare*kvlimit.MaxKeyBytes
	var entries, size int
	for _, c := range changes {
		entries += len(c.New)
		for _, value := range c.New {
			key, _ := c.Keys.Entry(value, c.RowKey, true)
			// A restore may change the table to the format that stores long keys.
			size += deleteOverhead + max(len(key), len(c.Keys.LongKey(value, c.RowKey)))
		}
	}
	if entries <= maxEntries && size <= maxSize {
		return nil
	}
	return t.schema.ErrorOfRow(storeKey, &model.InvalidError{
		Field: "index values", Err: model.ErrTooLarge,
		Problem: fmt.Sprintf("expected at most %d entries of %d bytes in all indexes together, "+
			"so that one transaction can delete the row, found %d of %d bytes; give it fewer or shorter values",
			maxEntries, maxSize, entries, size),
	})
}

// CheckDeletableWith is checkDeletable for a row that keeps its entries in all other indexes.
func (t *Table) CheckDeletableWith(tx *txn.Tx, storeKey []byte, change EntryChange) error {
	c, err := t.schema.ReadAnyCatalog(source.In(tx))
	if err != nil {
		return err
	}
	changes := []EntryChange{change}
	for name, r := range c.Indexes {
		if name == change.index || !t.mayList(name, r, change.RowKey) {
			continue
		}
		other, err := t.PlanEntries(tx, name, r, change.RowKey, nil)
		if err != nil {
			return err
		}
		other.New = other.Old.Values
		changes = append(changes, other)
	}
	return t.checkDeletable(storeKey, changes)
}

// mayList reports whether an index can have entries for a row. It has none for a row whose key is too long.
func (t *Table) mayList(index string, r tablecatalog.Index, rowKey []byte) bool {
	return r.Maintained() && t.schema.CheckSize(index, t.schema.Layout(index, r), rowKey, nil) == nil
}

// PlanEntries returns the change to these values for a row. It writes nothing.
func (t *Table) PlanEntries(
	tx *txn.Tx, index string, r tablecatalog.Index, rowKey []byte, values []string,
) (EntryChange, error) {
	change := EntryChange{index: index, record: r, Keys: t.schema.Layout(index, r), RowKey: rowKey, New: values}
	if !r.Maintained() {
		return change, nil
	}
	if err := t.schema.CheckSize(index, change.Keys, rowKey, values); err != nil {
		return change, err
	}
	reference, _, err := source.In(tx).Get(change.Keys.ReferenceKey(rowKey))
	change.Old, change.indexed = change.Keys.Listed(reference)
	change.oldLease = reference.Lease
	return change, err
}

func (c EntryChange) markKey() []byte { return source.Join(c.Keys.Marks(), c.RowKey) }

// Apply writes the entries that change. All of them get the row's lease, so that they expire in
// the same revision as the row. An error has failed the transaction.
func (t *Table) Apply(tx *txn.Tx, c EntryChange, lease model.LeaseID) error {
	listing := tablecatalog.Listing{Values: c.New}
	for _, value := range c.New {
		second, err := c.isSecond(tx, value)
		if err != nil {
			return err
		}
		if second {
			listing.Second = append(listing.Second, value)
		}
	}
	c.replaceEntries(tx, listing, lease)
	if c.record.State == tablecatalog.Building && !c.indexed {
		tx.Delete(c.markKey())
	}
	if lease != c.oldLease || !c.indexed || !slices.Equal(c.Old.Values, c.New) {
		key, others, err := t.readOthers(tx, c)
		if err != nil {
			return err
		}
		tx.PutWith(key, c.Keys.AppendListing(others, listing), model.PutOptions{Lease: lease})
	}
	if len(listing.Second) == 0 || c.record.Shared {
		return nil
	}
	// A second entry outlasts the first, so a missing first one no longer shows that a value is free.
	return t.schema.ChangeRecord(tx, c.index, func(r *tablecatalog.Index) { r.Shared = true })
}

// isSecond reports whether the row's entry for a value is a second one, because another row has had the first.
func (c EntryChange) isSecond(tx *txn.Tx, value string) (bool, error) {
	if !c.Keys.ByValue() || contains(c.Old.Values, value) {
		return c.Old.IsSecond(value), nil
	}
	key, data := c.Keys.Entry(value, c.RowKey, false)
	first, found, err := source.In(tx).Get(key)
	return found && !bytes.Equal(first.Value, data), err
}

// readOthers returns the key of the row's reference, and what that now has about other indexes that are in use.
func (t *Table) readOthers(tx *txn.Tx, c EntryChange) (key, others []byte, _ error) {
	key = c.Keys.ReferenceKey(c.RowKey)
	if !c.record.Compact {
		return key, nil, nil
	}
	reference, found, err := source.In(tx).Get(key)
	if !found {
		return key, nil, err
	}
	catalog, err := t.schema.ReadAnyCatalog(source.In(tx))
	return key, catalog.WithoutDropped(c.Keys.Others(reference.Value)), err
}

// replaceEntries gives the row the listed entries instead of its old ones. It does so at once, or a query on another
// goroutine of the transaction could miss the row.
func (c EntryChange) replaceEntries(tx *txn.Tx, listing tablecatalog.Listing, lease model.LeaseID) {
	buffer := tx.Internal().Buffer
	tx = buffer.Lock().(*txn.Tx)
	defer buffer.Unlock()
	for _, value := range c.Old.Values {
		if !contains(listing.Values, value) {
			key, _ := c.Keys.Entry(value, c.RowKey, c.Old.IsSecond(value))
			tx.Delete(key)
		}
	}
	for _, value := range listing.Values {
		if lease != c.oldLease || !contains(c.Old.Values, value) {
			key, data := c.Keys.Entry(value, c.RowKey, listing.IsSecond(value))
			tx.PutWith(key, data, model.PutOptions{Lease: lease})
		}
	}
}

func (c EntryChange) deleteEntries(tx *txn.Tx) { c.replaceEntries(tx, tablecatalog.Listing{}, 0) }

// unindex takes a row with this lease out of the index.
func (t *Table) unindex(tx *txn.Tx, c EntryChange, lease model.LeaseID) error {
	c.deleteEntries(tx)
	key, others, err := t.readOthers(tx, c)
	ShrinkReference(tx, key, others, lease)
	return err
}

// ShrinkReference replaces a reference with a part of it.
func ShrinkReference(tx *txn.Tx, key, rest []byte, lease model.LeaseID) {
	if len(rest) == 0 {
		tx.Delete(key)
	} else {
		tx.PutWith(key, rest, model.PutOptions{Lease: lease})
	}
}

// NewChange returns the change for a row that is known to have no entries in an index. It adds no values yet.
func (t *Table) NewChange(index string, r tablecatalog.Index, rowKey []byte) EntryChange {
	return EntryChange{index: index, record: r, Keys: t.schema.Layout(index, r), RowKey: rowKey}
}
