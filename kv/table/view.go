package table

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxPendingEntries limits the entries that a query computes from pending rows.
const maxPendingEntries = 1 << 16

// openIndex returns the record of an index that can be queried.
func (t *core) openIndex(from source, x *index) (indexRecord, error) {
	c, err := t.readCatalog(from)
	if err == nil {
		err = t.checkWholeSchema(from)
	}
	if err != nil {
		return indexRecord{}, err
	}
	r, recorded := c.Indexes[x.name]
	if err := t.checkDefinition(x, r); err != nil {
		return r, err
	}
	if r.Built() { // This comes first, because a changed function must not index the pending rows.
		if err := t.checkCompared(from.untracked(), x, r); err != nil {
			return r, err
		}
	}
	restarted, err := t.refresh(from, x, r)
	switch {
	case err != nil:
		return r, err
	case restarted:
		return t.openIndex(from, x)
	case r.Built():
		return r, nil
	case !recorded:
		// The first write of a new table records its indexes. Until then, generation 0 has no entries.
		if empty, err := isEmpty(from, t.rows); empty || err != nil {
			return r, err
		}
		// Another goroutine of the transaction may have made that write since the catalog was read.
		if c, err := t.readCatalog(from); err == nil && c.Indexes[x.name].Maintained() {
			return t.openIndex(from, x)
		}
	}
	if err := t.awaitIndex(from, x, r); err != nil {
		return r, err
	}
	return t.openIndex(from, x)
}

// view is a range of rows or of index entries, as a query sees it.
type view struct {
	model.RangeOptions
	// layout is that of the index, whose long keys the view has. It is zero for rows.
	layout indexKeys
	// offset is where the position begins in each key.
	offset int
	// only, if set, is the one stored key that the range can have. A get is much cheaper than a scan.
	only []byte
	// reads may be nil. Otherwise the view's bounds, and each chunk until the next, are in its memory.
	reads *localReads
	// pending has the entries that pending rows would have in the range, in the order of the query.
	pending []model.Item
	// duplicates has an error for each value of a unique index that a pending row shares with another row.
	duplicates map[string]error
	// unreadable are the pending rows whose index values can't be computed.
	unreadable []decoded
	// partial is set unless the query selects all keys.
	partial bool
	// late has the rows that come from memory. isLateEntry, if set, recognizes their stored entries.
	late        lateRows
	isLateEntry func(model.Item) bool
}

// firstUnreadable returns the error of the first unreadable row, or nil.
func (v *view) firstUnreadable() error {
	if len(v.unreadable) == 0 {
		return nil
	}
	return v.unreadable[0].err
}

// setOnly limits the stored keys to the one for an index value. REQUIRES: v.layout.OneKeyPerValue.
func (v *view) setOnly(value string) {
	encoded := append(v.reads.boundMemory(len(value)), value...)
	key := v.layout.AppendValuePrefix(v.reads.boundMemory(len(v.layout.Entries())+len(value)), encoded)
	if len(key) <= kvlimit.MaxKeyBytes { // A get would refuse a longer key.
		v.only = key
	}
}

func (v *view) noteDuplicate(value string, err error) {
	if v.duplicates == nil {
		v.duplicates = map[string]error{}
	}
	v.duplicates[value] = err
}

func (v *view) contains(key []byte) bool {
	return bytes.Compare(v.From, key) <= 0 && bytes.Compare(key, v.To) < 0
}

func (v *view) compare(a, b model.Item) int {
	if v.Reverse {
		return bytes.Compare(b.Key, a.Key)
	}
	return bytes.Compare(a.Key, b.Key)
}

// addPending computes the entries of the pending rows.
func (t *core) addPending(from source, x *index, r indexRecord, v *view) error {
	if r.State != tablecatalog.Building && len(v.late) == 0 {
		return nil
	}
	return t.computePending(from, x, r, v)
}

func (t *core) computePending(from source, x *index, r indexRecord, v *view) error {
	keys := t.indexKeys(x.name, r)
	holders := map[string][]byte{}
	for row, err := range t.unindexedRows(from, r, keys, v) {
		if err != nil {
			return err
		}
		rowKey := t.rowKey(row.Key)
		if expired, err := t.isExpired(from, rowKey, row.Lease); err != nil {
			return err
		} else if expired {
			continue
		}
		values, err := t.valuesOfRow(x, row)
		if len(values) > maxPendingEntries { // One row must not fail the queries for all others.
			err = t.checkSize(x.name, keys, rowKey, values)
			values = nil
		}
		if err != nil {
			key, _ := t.decodeKey(row.Key) // The error has no key if that can't be decoded either.
			v.unreadable = append(v.unreadable, decoded{key: key, err: err})
		}
		for _, value := range values {
			entry := model.Item{Key: keys.LongKey(value, rowKey), Lease: row.Lease}
			if !v.contains(entry.Key) {
				continue
			}
			v.pending = append(v.pending, entry)
			if !x.Unique {
				continue
			}
			err := t.checkHolders(from, x, keys, rowKey, value)
			if holder, taken := holders[value]; taken && err == nil {
				err = t.checkHolder(from, x, rowKey, value, holder, 0)
			}
			holders[value] = rowKey
			if errors.Is(err, ErrDuplicate) {
				v.noteDuplicate(value, err)
			} else if err != nil {
				return err
			}
		}
		if len(v.pending)+len(v.unreadable) > maxPendingEntries {
			return t.indexError(x.name, ErrNotBuilt, "programs without it have written too many rows; call Prepare")
		}
	}
	slices.SortFunc(v.pending, v.compare)
	return nil
}
