package query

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
)

// maxUnindexedEntries limits the entries that a query computes from unindexed rows.
const maxUnindexedEntries = 1 << 16

// view is a range of rows or of index entries, as a query sees it.
type view struct {
	model.RangeOptions
	// layout is that of the index, whose long keys the view has. It is zero for rows.
	layout tablecatalog.Layout
	// offset is where the position begins in each key.
	offset int
	// only, if set, is the one stored key that the range can have. A get is much cheaper than a scan.
	only []byte
	// memory is nil unless the replica is local. It has the view's bounds.
	memory *boundMemory
	// unindexed has the entries that unindexed rows would have in the range, in the order of the query.
	unindexed []model.Item
	// duplicates has an error for each value of a unique index that an unindexed row shares with another row.
	duplicates map[string]error
	// unreadable are the unindexed rows whose index values can't be computed.
	unreadable []schema.Decoded
	// partial is set unless the query selects all keys.
	partial bool
	// unmigrated has the rows that an older program wrote. The query uses their migrated form in place of the stored
	// one. isUnmigratedEntry, if set, recognizes their stored entries.
	unmigrated        owed.MigratedRows
	isUnmigratedEntry func(model.Item) bool
}

// firstUnreadable returns the error of the first unreadable row, or nil.
func (v *view) firstUnreadable() error {
	if len(v.unreadable) == 0 {
		return nil
	}
	return v.unreadable[0].Err
}

// setOnly limits the stored keys to the one for an index value. REQUIRES: v.layout.OneKeyPerValue.
func (v *view) setOnly(value string) {
	encoded := append(v.memory.take(len(value)), value...)
	key := v.layout.AppendValuePrefix(v.memory.take(len(v.layout.Entries())+len(value)), encoded)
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

// addUnindexed computes the entries of the unindexed rows.
func (t *Table) addUnindexed(from source.Source, x *schema.Index, r tablecatalog.Index, v *view) error {
	if r.State != tablecatalog.Building && len(v.unmigrated) == 0 {
		return nil
	}
	return t.computeUnindexed(from, x, r, v)
}

func (t *Table) computeUnindexed(from source.Source, x *schema.Index, r tablecatalog.Index, v *view) error {
	keys := t.schema.Layout(x.Name, r)
	holders := map[string][]byte{}
	for row, err := range t.rowsWithoutEntries(from, r, keys, v) {
		if err != nil {
			return err
		}
		rowKey := t.schema.RowKey(row.Key)
		if expired, err := t.rows.IsExpired(from, rowKey, row.Lease); err != nil {
			return err
		} else if expired {
			continue
		}
		values, err := t.schema.ValuesOfRow(x, row)
		if len(values) > maxUnindexedEntries { // One row must not fail the queries for all others.
			err = t.schema.CheckSize(x.Name, keys, rowKey, values)
			values = nil
		}
		if err != nil {
			key, _ := t.schema.DecodeKey(row.Key) // The error has no key if that can't be decoded either.
			v.unreadable = append(v.unreadable, schema.Decoded{Key: key, Err: err})
		}
		for _, value := range values {
			entry := model.Item{Key: keys.LongKey(value, rowKey), Lease: row.Lease}
			if !v.contains(entry.Key) {
				continue
			}
			v.unindexed = append(v.unindexed, entry)
			if !x.Unique {
				continue
			}
			err := t.rows.CheckHolders(from, x, keys, rowKey, value)
			if holder, taken := holders[value]; taken && err == nil {
				err = t.rows.CheckHolder(from, x, rowKey, value, holder, 0)
			}
			holders[value] = rowKey
			if errors.Is(err, schema.ErrDuplicate) {
				v.noteDuplicate(value, err)
			} else if err != nil {
				return err
			}
		}
		if len(v.unindexed)+len(v.unreadable) > maxUnindexedEntries {
			return t.schema.IndexError(x.Name, schema.ErrNotBuilt,
				"programs without it have written too many rows; call Prepare")
		}
	}
	slices.SortFunc(v.unindexed, v.compare)
	return nil
}
