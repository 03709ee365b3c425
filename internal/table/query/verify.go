package query

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Verify fails if an index has a missing, wrong or leftover entry, or a duplicate.
func (t *Table) Verify(from source.Source, x *schema.Index) error {
	unmigrated, err := t.migrate.UnmigratedRows(from, false)
	if err != nil {
		return err
	}
	r, err := t.openIndex(from, x)
	if err != nil {
		return err
	}
	var hold paging.Hold
	defer hold.Stop()
	source.StartHold(&hold, from)
	expected := 0
	for rows, err := range from.Scan(source.StartingAt(t.schema.Rows, nil, 0)) {
		if err != nil {
			return err
		}
		entries, err := t.index.VerifyRows(from, x, r, rows)
		if err != nil {
			return err
		}
		expected += entries
	}
	q := t.SelectAll(x)
	all := q.entriesOf(t.schema.Layout(x.Name, r))
	found, err := from.Count(all.RangeOptions)
	if err != nil {
		return err
	}
	if found != expected {
		return t.schema.IndexError(x.Name, schema.ErrIndexMismatch,
			"expected %d entries, found %d; call Rebuild", expected, found)
	}
	if err := t.verifyUnique(from, x, all); err != nil {
		return err
	}
	q.useUnmigrated(all, unmigrated) // As for a query, a duplicate is one of the migrated rows.
	err = t.addUnindexed(from, x, r, all)
	if err == nil && len(all.duplicates) > 0 {
		err = all.duplicates[slices.Min(slices.Collect(maps.Keys(all.duplicates)))]
	}
	return err
}

// verifyUnique fails if two rows that have not expired have entries for the same value of a unique index. A row that
// was taken for expired may have come back.
func (t *Table) verifyUnique(from source.Source, x *schema.Index, all *view) error {
	if !x.Unique {
		return nil
	}
	var previous []byte
	var previousRow model.Item
	for entry, err := range source.Each(from, all.RangeOptions) {
		if err != nil {
			return err
		}
		value, rowKey := all.layout.Split(entry)
		if previousRow.Key != nil && bytes.Equal(value, previous) { // The entries of a value are adjacent.
			if err := t.rows.CheckStored(from, x, all.layout, previousRow, []string{string(value)}); err != nil {
				return err
			}
		}
		previous = value
		previousRow = model.Item{Key: source.Join(t.schema.Rows, rowKey), Lease: entry.Lease}
	}
	return nil
}

// CheckEnds fails if one of the first or the last count entries of an index disagrees with its row.
func (t *Table) CheckEnds(from source.Source, x *schema.Index, keys tablecatalog.Layout, count int) error {
	all := t.SelectAll(x)
	v := all.entriesOf(keys)
	if err := all.checkLeading(from, v, count, false); err != nil {
		return err
	}
	return all.checkLeading(from, v, count, true)
}

// checkLeading fails if one of the first, or in reverse the last, selected index entries disagrees with its row.
func (q *Selection) checkLeading(from source.Source, v *view, limit int, reverse bool) error {
	if q.index == nil {
		return nil
	}
	var mismatch error
	r := queryRun{Selection: q, source: from, view: v, visit: func(m *Match) bool {
		if errors.Is(m.Err, schema.ErrIndexMismatch) {
			mismatch = m.Err
		}
		return mismatch == nil
	}}
	first := model.RangeOptions{From: v.From, To: v.To, Limit: limit, Reverse: reverse}
	for entries, err := range v.layout.Long(first, source.ScanAhead(from, v.layout.Stored(first), q.related(from, v))) {
		if err != nil {
			return err
		}
		more, err := r.visitRows(entries)
		if !more {
			return cmp.Or(err, mismatch)
		}
	}
	return nil
}
