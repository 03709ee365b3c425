package query

import (
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/owed"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A query takes its unmigrated rows from memory. Their stored index entries come from the old values, so it computes
// others, as it does for unindexed rows.

// withoutUnmigrated removes the stored entries of unmigrated rows.
func (v *view) withoutUnmigrated(entries []model.Item) []model.Item {
	if v.isUnmigratedEntry == nil {
		return entries
	}
	return slices.DeleteFunc(slices.Clone(entries), v.isUnmigratedEntry)
}

// useUnmigrated makes a view take these rows from memory.
func (q *Selection) useUnmigrated(v *view, unmigrated owed.MigratedRows) {
	v.unmigrated = unmigrated
	v.partial = q.from != lowest || q.to != highest
	if len(unmigrated) > 0 && q.index != nil {
		v.isUnmigratedEntry = func(entry model.Item) bool {
			return unmigrated.Has(q.storeKeysOf(v, []model.Item{entry})[0])
		}
	}
}

// rowsWithoutEntries yields the rows whose entries a query has to compute. If a migration fails on one, a query for
// part of the index reports it under its stored values. It must neither vanish, nor fail the queries for other rows.
func (t *Table) rowsWithoutEntries(
	from source.Source, r tablecatalog.Index, keys tablecatalog.Layout, v *view,
) iter.Seq2[model.Item, error] {
	return func(yield func(model.Item, error) bool) {
		for row, err := range t.rows.UnindexedRows(from, r, keys) {
			if !v.unmigrated.Has(row.Key) && !yield(row, err) {
				return
			}
		}
		for row := range v.unmigrated.Sorted() {
			switch {
			case row.Err != nil && !v.partial:
				v.unreadable = append(v.unreadable, t.owed.DecodeMigrated(row))
			case !row.Deleted && !yield(row.Item, nil):
				return
			}
		}
	}
}
