package table

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// put writes a row. It makes all checks first, so that an error leaves the row and its entries as
// they were.
func (t *Table[K, V]) put(tx *txn.Tx, key K, value V, opts PutOptions) error {
	storeKey, err := t.storeKey(key)
	if err != nil {
		return err
	}
	if err := errors.Join(model.ValidateKey(storeKey), opts.validate(t.space)); err != nil {
		return &rowError{storeKey, err}
	}
	data, err := t.codec.Marshal(value)
	if err != nil {
		return &rowError{storeKey, t.space.invalid("value", err)}
	}
	c, indexes, err := t.maintainedIndexes(tx)
	if err != nil {
		return err
	}
	if len(indexes) > 0 {
		// Index the row as readers and builds will see it: a codec may drop or round fields.
		if value, err = t.decodeValue(data); err != nil {
			return &rowError{storeKey, t.space.invalid("value", fmt.Errorf("it cannot be read back: %w", err))}
		}
	}
	rowKey := storeKey[len(t.space.rows):]
	changes := make([]entryChange, len(indexes))
	for i, x := range indexes {
		if changes[i], err = t.planEntries(tx, x, c.Indexes[x.name], rowKey, value); err != nil {
			return err
		}
	}
	lease, err := t.space.leaseFor(tx, c, rowKey, opts)
	if err != nil {
		return err
	}
	tx.PutWith(storeKey, data, model.PutOptions{Lease: lease})
	for _, change := range changes {
		change.apply(tx, lease)
	}
	return nil
}

// delete removes a row. It works from the catalog alone, so it needs no declared index.
func (t *Table[K, V]) delete(tx *txn.Tx, key K) error {
	storeKey, err := t.storeKey(key)
	if err != nil {
		return err
	}
	c, err := t.space.readCatalog(inTx{tx})
	if err != nil {
		return err
	}
	rowKey := storeKey[len(t.space.rows):]
	for name, r := range c.Indexes {
		if !r.maintained() {
			continue
		}
		keys := t.space.indexKeys(name, r)
		if len(keys.references())+len(rowKey) > model.MaxKeyBytes {
			continue // The row is too long to be indexed. Deleting it lets the build continue.
		}
		change, err := readEntries(tx, keys, rowKey)
		if err != nil {
			return err
		}
		change.remove(tx)
	}
	tx.Delete(storeKey)
	return t.space.releaseLease(tx, c, rowKey, 0)
}

// maintainedIndexes returns the catalog and the indexes that a put has to update. It records
// declared indexes that the store has not seen. They are ready at once if the table is empty.
func (t *Table[K, V]) maintainedIndexes(tx *txn.Tx) (c catalog, maintained []*index[V], err error) {
	if c, err = t.space.readCatalog(inTx{tx}); err != nil {
		return c, nil, err
	}
	t.mu.RLock()
	declared := t.indexes
	t.mu.RUnlock()
	for name, r := range c.Indexes {
		if r.maintained() && findIndex(declared, name) == nil {
			return c, nil, t.space.indexError(name, ErrIndexMismatch,
				"the store has it, but this program does not declare it; declare it, or call DropIndex")
		}
	}
	for _, x := range declared {
		r, recorded := c.Indexes[x.name]
		if !recorded {
			empty, err := t.space.isEmpty(inTx{tx})
			if err != nil {
				return c, nil, err
			}
			if r.State = stateUnbuilt; empty {
				r = indexRecord{State: stateReady, Generation: 1, definition: x.definition}
			}
			c = c.with(x.name, r)
			t.space.writeCatalog(tx, c)
		}
		if r.maintained() {
			if err := x.matches(t.space, r); err != nil {
				return c, nil, err
			}
			maintained = append(maintained, x)
		}
	}
	return c, maintained, nil
}

// entryChange replaces the entries of one row in one index.
type entryChange struct {
	keys   indexKeys
	rowKey []byte
	// indexed reports whether the row has a reference. old and oldLease are its values and lease.
	indexed  bool
	old      []string
	oldLease model.LeaseID
	new      []string
}

// A reference lists a row's encoded index values, which contain no newline, one per line.
func formatReference(values []string) []byte { return []byte(strings.Join(values, "\n")) }

func parseReference(data []byte) []string {
	return strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' })
}

func readEntries(tx *txn.Tx, keys indexKeys, rowKey []byte) (entryChange, error) {
	item, found, err := inTx{tx}.get(join(keys.references(), rowKey))
	return entryChange{
		keys: keys, rowKey: rowKey, indexed: found, old: parseReference(item.Value), oldLease: item.Lease,
	}, err
}

func (k indexKeys) entry(value string, rowKey []byte) []byte { return join(k.entries()+value, rowKey) }

// planEntries computes and checks the entries of a row. It writes nothing.
func (t *Table[K, V]) planEntries(tx *txn.Tx, x *index[V], r indexRecord, rowKey []byte, row V) (entryChange, error) {
	keys := t.space.indexKeys(x.name, r)
	values, err := x.values(row)
	if err != nil {
		return entryChange{}, &rowError{join(t.space.rows, rowKey), err}
	}
	longest := len(keys.references())
	for _, value := range values {
		longest = max(longest, len(keys.entries())+len(value))
	}
	if size := longest + len(rowKey); size > model.MaxKeyBytes {
		return entryChange{}, &rowError{join(t.space.rows, rowKey), &model.InvalidError{
			Field: "index " + x.name, Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected an entry of at most %d bytes, found %d", model.MaxKeyBytes, size),
		}}
	}
	change, err := readEntries(tx, keys, rowKey)
	change.new = values
	for _, value := range values {
		if err == nil && x.Unique && !contains(change.old, value) {
			err = t.checkUnique(tx, x, keys, value, rowKey)
		}
	}
	return change, err
}

// checkUnique fails if any row has value. The range read conflicts with a concurrent insert.
func (t *Table[K, V]) checkUnique(tx *txn.Tx, x *index[V], keys indexKeys, value string, rowKey []byte) error {
	prefix := keys.entry(value, nil)
	for entry, err := range tx.Range(model.RangeOptions{Prefix: prefix, Limit: 1, KeysOnly: true}) {
		if err != nil {
			return err
		}
		key, _ := t.keys.decode(rowKey) // The caller has encoded or decoded it.
		other, err := t.decodeKey(join(t.space.rows, entry.Key[len(prefix):]))
		if err != nil {
			return err
		}
		return &DuplicateError{Table: t.space.name, Index: x.name, Value: x.decode(value), Key: key, Other: other}
	}
	return nil
}

func contains(sorted []string, value string) bool {
	_, found := slices.BinarySearch(sorted, value)
	return found
}

// apply writes the entries that change. All of them get the row's lease, so that they expire in
// the same revision as the row.
func (c entryChange) apply(tx *txn.Tx, lease model.LeaseID) {
	opts, rebind := model.PutOptions{Lease: lease}, lease != c.oldLease
	for _, value := range c.old {
		if !contains(c.new, value) {
			tx.Delete(c.keys.entry(value, c.rowKey))
		}
	}
	for _, value := range c.new {
		if rebind || !contains(c.old, value) {
			tx.PutWith(c.keys.entry(value, c.rowKey), nil, opts)
		}
	}
	if rebind || !c.indexed || !slices.Equal(c.old, c.new) {
		tx.PutWith(join(c.keys.references(), c.rowKey), formatReference(c.new), opts)
	}
}

func (c entryChange) remove(tx *txn.Tx) {
	for _, value := range c.old {
		tx.Delete(c.keys.entry(value, c.rowKey))
	}
	tx.Delete(join(c.keys.references(), c.rowKey))
}

func (o PutOptions) validate(s *keyspace) error {
	if o.TTL != 0 && o.Lease != 0 || o.KeepTTL && (o.TTL != 0 || o.Lease != 0) {
		return s.invalid("options", errors.New("expected at most one of TTL, Lease and KeepTTL"))
	}
	if o.TTL != 0 {
		return model.ValidateTTL(o.TTL)
	}
	return nil
}

// leaseFor returns the lease of a row that is being put, and releases its previous one.
func (s *keyspace) leaseFor(tx *txn.Tx, c catalog, rowKey []byte, opts PutOptions) (model.LeaseID, error) {
	if opts.KeepTTL {
		row, _, err := inTx{tx}.get(join(s.rows, rowKey))
		return row.Lease, err
	}
	if opts.TTL == 0 {
		return opts.Lease, s.releaseLease(tx, c, rowKey, opts.Lease)
	}
	lease, err := tx.Grant(opts.TTL)
	if err != nil {
		return 0, err
	}
	if err := s.releaseLease(tx, c, rowKey, lease); err != nil {
		return 0, err
	}
	if !c.TTL {
		c.TTL = true
		s.writeCatalog(tx, c)
	}
	tx.PutWith(join(s.ttls, rowKey), nil, model.PutOptions{Lease: lease})
	return lease, nil
}

// releaseLease revokes the lease of a row's TTL after the commit, unless it is also the row's next
// lease. A marker key identifies such leases, because one from PutOptions.Lease belongs to the caller.
func (s *keyspace) releaseLease(tx *txn.Tx, c catalog, rowKey []byte, next model.LeaseID) error {
	if !c.TTL {
		return nil
	}
	key := join(s.ttls, rowKey)
	marker, found, err := inTx{tx}.get(key)
	if next != 0 && marker.Lease == next {
		return nil
	}
	if found {
		tx.Delete(key)
	}
	if marker.Lease != 0 { // Keys from a backup have lost their leases.
		tx.Revoke(marker.Lease)
	}
	return err
}
