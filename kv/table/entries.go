package table

import (
	"fmt"
	"slices"
	"strings"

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
	// indexed reports whether the row has a reference. old and oldLease are its values and lease.
	indexed  bool
	old      []string
	oldLease model.LeaseID
	new      []string
	// pending is set if the row gets a mark instead of entries.
	pending bool
}

// A reference lists a row's encoded index values, which contain no newline, one per line.
func formatReference(values []string) []byte { return []byte(strings.Join(values, "\n")) }

func parseReference(data []byte) []string {
	if len(data) == 0 {
		return nil
	}
	return strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' })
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
		return nil, &rowError{item.Key, err}
	}
	return values, nil
}

// checkSize fails if a row's keys in an index would be too long.
func (t *core) checkSize(index string, keys indexKeys, rowKey []byte, values []string) error {
	longest := len(referencesDir)
	for _, value := range values {
		longest = max(longest, len(entriesDir)+len(value))
	}
	if size := len(keys) + longest + len(rowKey); size > model.MaxKeyBytes {
		return &rowError{join(t.rows, rowKey), &model.InvalidError{
			Field: "index " + index, Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected an entry of at most %d bytes, found %d", model.MaxKeyBytes, size),
		}}
	}
	return nil
}

// planEntries returns the change to these values for a row. It writes nothing.
func (t *core) planEntries(
	tx *txn.Tx, index string, r indexRecord, rowKey []byte, values []string,
) (entryChange, error) {
	change := entryChange{index: index, record: r, keys: t.indexKeys(index, r.Generation), rowKey: rowKey, new: values}
	if !r.Maintained() {
		return change, nil
	}
	if err := t.checkSize(index, change.keys, rowKey, values); err != nil {
		return change, err
	}
	reference, found, err := inTx{tx}.get(change.keys.reference(rowKey))
	change.indexed = found
	change.old = parseReference(reference.Value)
	change.oldLease = reference.Lease
	return change, err
}

func (c entryChange) markKey() []byte { return join(c.keys.marks(), c.rowKey) }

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
	if c.record.State == tablecatalog.Building && !c.indexed {
		tx.Delete(c.markKey())
	}
	if rebind || !c.indexed || !slices.Equal(c.old, c.new) {
		tx.PutWith(c.keys.reference(c.rowKey), formatReference(c.new), opts)
	}
}

func (c entryChange) remove(tx *txn.Tx) {
	for _, value := range c.old {
		tx.Delete(c.keys.entry(value, c.rowKey))
	}
	tx.Delete(c.keys.reference(c.rowKey))
}
