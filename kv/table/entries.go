package table

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// entryChange replaces the entries of one row in one index.
type entryChange struct {
	index  string
	record indexRecord
	keys   indexKeys
	rowKey []byte
	// indexed reports whether the row's reference lists the index. old and oldLease are its values and lease.
	indexed  bool
	old      tablecatalog.Listing
	oldLease model.LeaseID
	new      []string
	// pending is set if the row gets a mark instead of entries.
	pending bool
}

func contains(sorted []string, value string) bool {
	_, found := slices.BinarySearch(sorted, value)
	return found
}

// valuesOfRow returns the encoded index values of a stored row.
func (t *core) valuesOfRow(x *index, item model.Item) ([]string, error) {
	row := t.decode(item)
	if row.err != nil {
		return nil, row.err
	}
	values, err := x.values(t.codec.ForIndexes(item.Value, row.value))
	if err != nil {
		return nil, t.errorOfRow(item.Key, err)
	}
	return values, nil
}

// checkSize fails if a row's keys in an index would be too long, or too many for any transaction.
func (t *core) checkSize(index string, keys indexKeys, rowKey []byte, values []string) error {
	if len(values) > kvlimit.MaxOps {
		return t.errorOfRow(join(t.rows, rowKey), &model.InvalidError{
			Field: "index " + index, Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d writes in a transaction, found %d values",
				kvlimit.MaxOps, len(values)),
		})
	}
	if size := keys.LongestKey(values, rowKey); size > kvlimit.MaxKeyBytes {
		return t.errorOfRow(join(t.rows, rowKey), &model.InvalidError{
			Field: "index " + index, Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected an entry of at most %d bytes, found %d", kvlimit.MaxKeyBytes, size),
		})
	}
	return nil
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
func (t *core) checkDeletable(storeKey []byte, changes []entryChange) error {
	if !slices.ContainsFunc(changes, func(c entryChange) bool { return len(c.new) > releasedValues }) {
		return nil // Programs may rely on storing such a row.
	}
	spare := spareKeys * (1 + len(changes))
	maxEntries := kvlimit.MaxOps - spare
	maxSize := kvlimit.MaxEntryBytes - spare*kvlimit.MaxKeyBytes
	var entries, size int
	for _, c := range changes {
		entries += len(c.new)
		for _, value := range c.new {
			key, _ := c.keys.Entry(value, c.rowKey, true)
			// A restore may change the table to the format that stores long keys.
			size += deleteOverhead + max(len(key), len(c.keys.LongKey(value, c.rowKey)))
		}
	}
	if entries <= maxEntries && size <= maxSize {
		return nil
	}
	return t.errorOfRow(storeKey, &model.InvalidError{
		Field: "index values", Err: model.ErrTooLarge,
		Problem: fmt.Sprintf("expected at most %d entries of %d bytes in all indexes together, so that one transaction "+
			"can delete the row, found %d of %d bytes; give it fewer or shorter values", maxEntries, maxSize, entries, size),
	})
}

// checkDeletableWith is checkDeletable for a row that keeps its entries in all other indexes.
func (t *core) checkDeletableWith(tx *txn.Tx, storeKey []byte, change entryChange) error {
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil {
		return err
	}
	changes := []entryChange{change}
	for name, r := range c.Indexes {
		if name == change.index || !t.mayList(name, r, change.rowKey) {
			continue
		}
		other, err := t.planEntries(tx, name, r, change.rowKey, nil)
		if err != nil {
			return err
		}
		other.new = other.old.Values
		changes = append(changes, other)
	}
	return t.checkDeletable(storeKey, changes)
}

// mayList reports whether an index can have entries for a row. It has none for a row whose key is too long.
func (t *core) mayList(index string, r indexRecord, rowKey []byte) bool {
	return r.Maintained() && t.checkSize(index, t.indexKeys(index, r), rowKey, nil) == nil
}

// planEntries returns the change to these values for a row. It writes nothing.
func (t *core) planEntries(
	tx *txn.Tx, index string, r indexRecord, rowKey []byte, values []string,
) (entryChange, error) {
	change := entryChange{index: index, record: r, keys: t.indexKeys(index, r), rowKey: rowKey, new: values}
	if !r.Maintained() {
		return change, nil
	}
	if err := t.checkSize(index, change.keys, rowKey, values); err != nil {
		return change, err
	}
	reference, _, err := inTx{tx}.get(change.keys.ReferenceKey(rowKey))
	change.old, change.indexed = change.keys.Listed(reference)
	change.oldLease = reference.Lease
	return change, err
}

func (c entryChange) markKey() []byte { return join(c.keys.Marks(), c.rowKey) }

// apply writes the entries that change. All of them get the row's lease, so that they expire in
// the same revision as the row. An error has failed the transaction.
func (t *core) apply(tx *txn.Tx, c entryChange, lease model.LeaseID) error {
	listing := tablecatalog.Listing{Values: c.new}
	for _, value := range c.new {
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
	if lease != c.oldLease || !c.indexed || !slices.Equal(c.old.Values, c.new) {
		key, others, err := t.readOthers(tx, c)
		if err != nil {
			return err
		}
		tx.PutWith(key, c.keys.AppendListing(others, listing), model.PutOptions{Lease: lease})
	}
	if len(listing.Second) == 0 || c.record.Shared {
		return nil
	}
	// A second entry outlasts the first, so a missing first one no longer shows that a value is free.
	return t.changeRecord(tx, c.index, func(r *indexRecord) { r.Shared = true })
}

// isSecond reports whether the row's entry for a value is a second one, because another row has had the first.
func (c entryChange) isSecond(tx *txn.Tx, value string) (bool, error) {
	if !c.keys.ByValue() || contains(c.old.Values, value) {
		return c.old.IsSecond(value), nil
	}
	key, data := c.keys.Entry(value, c.rowKey, false)
	first, found, err := inTx{tx}.get(key)
	return found && !bytes.Equal(first.Value, data), err
}

// readOthers returns the key of the row's reference, and what that now has about other indexes that are in use.
func (t *core) readOthers(tx *txn.Tx, c entryChange) (key, others []byte, _ error) {
	key = c.keys.ReferenceKey(c.rowKey)
	if !c.record.Compact {
		return key, nil, nil
	}
	reference, found, err := inTx{tx}.get(key)
	if !found {
		return key, nil, err
	}
	catalog, err := t.readAnyCatalog(inTx{tx})
	return key, catalog.WithoutDropped(c.keys.Others(reference.Value)), err
}

// replaceEntries gives the row the listed entries instead of its old ones. It does so at once, or a query on another
// goroutine of the transaction could miss the row.
func (c entryChange) replaceEntries(tx *txn.Tx, listing tablecatalog.Listing, lease model.LeaseID) {
	buffer := tx.Internal().Buffer
	tx = buffer.Lock().(*txn.Tx)
	defer buffer.Unlock()
	for _, value := range c.old.Values {
		if !contains(listing.Values, value) {
			key, _ := c.keys.Entry(value, c.rowKey, c.old.IsSecond(value))
			tx.Delete(key)
		}
	}
	for _, value := range listing.Values {
		if lease != c.oldLease || !contains(c.old.Values, value) {
			key, data := c.keys.Entry(value, c.rowKey, listing.IsSecond(value))
			tx.PutWith(key, data, model.PutOptions{Lease: lease})
		}
	}
}

func (c entryChange) deleteEntries(tx *txn.Tx) { c.replaceEntries(tx, tablecatalog.Listing{}, 0) }

// unindex takes a row with this lease out of the index.
func (t *core) unindex(tx *txn.Tx, c entryChange, lease model.LeaseID) error {
	c.deleteEntries(tx)
	key, others, err := t.readOthers(tx, c)
	shrinkReference(tx, key, others, lease)
	return err
}

// shrinkReference replaces a reference with a part of it.
func shrinkReference(tx *txn.Tx, key, rest []byte, lease model.LeaseID) {
	if len(rest) == 0 {
		tx.Delete(key)
	} else {
		tx.PutWith(key, rest, model.PutOptions{Lease: lease})
	}
}
