package table

import (
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A query takes its late rows from memory. Their stored index entries come from the old values, so it computes others,
// as it does for pending rows.

// withoutLate removes the stored entries of late rows.
func (v *view) withoutLate(entries []model.Item) []model.Item {
	if v.isLateEntry == nil {
		return entries
	}
	return slices.DeleteFunc(slices.Clone(entries), v.isLateEntry)
}

// useLate makes a view take these rows from memory.
func (q *selection) useLate(v *view, late lateRows) {
	v.late = late
	v.partial = q.from != lowest || q.to != highest
	if len(late) > 0 && q.index != nil {
		v.isLateEntry = func(entry model.Item) bool { return late.has(q.storeKeysOf(v, []model.Item{entry})[0]) }
	}
}

// unindexedRows yields the rows whose entries a query has to compute. If a migration fails on one, a query for
// part of the index reports it under its stored values. It must neither vanish, nor fail the queries for other rows.
func (t *core) unindexedRows(from source, r indexRecord, keys indexKeys, v *view) iter.Seq2[model.Item, error] {
	return func(yield func(model.Item, error) bool) {
		for row, err := range t.pendingRows(from, r, keys) {
			if !v.late.has(row.Key) && !yield(row, err) {
				return
			}
		}
		for row := range v.late.sorted() {
			switch {
			case row.err != nil && !v.partial:
				v.unreadable = append(v.unreadable, t.decodeLate(row))
			case !row.deleted && !yield(row.Item, nil):
				return
			}
		}
	}
}
