package query

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/rows"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Count returns the number of matches. It may return the error of an unreadable row beside that.
func (q *Selection) Count(from source.Source) (int, error) {
	if len(q.filters) > 0 {
		return q.countFiltered(from)
	}
	count, err := q.countKeys(from)
	if source.RestartAfter(from, err) {
		return q.countKeys(from)
	}
	return count, err
}

// countFiltered reads the rows. It returns the error of the first unreadable one with the number of the others.
func (q *Selection) countFiltered(from source.Source) (count int, _ error) {
	var unreadable error
	err := q.Run(from, 0, func(m *Match) bool {
		if m.Err == nil {
			count++
		}
		unreadable = cmp.Or(unreadable, m.Err)
		return true
	})
	if err != nil {
		return 0, err
	}
	return count, unreadable
}

// checkedPerCount is how many index entries a count compares with their rows.
const checkedPerCount = 8

// maxSubtracted limits the expired rows that a count reads. Their leases soon delete them, so there are more only after
// downtime.
const maxSubtracted = 1024

// countKeys counts without decoding the rows.
func (q *Selection) countKeys(from source.Source) (int, error) {
	v, err := q.locate(from)
	if err != nil {
		return 0, err
	}
	if err := q.checkLeading(from.Untracked(), v, checkedPerCount, false); err != nil {
		return 0, err
	}
	c := tablecatalog.Catalog{TTL: true} // Only the catalog can rule out expired rows.
	rowsOnly := q.table.schema.StateAt(from).RowsOnly.Load()
	if !rowsOnly {
		if c, err = q.table.schema.ReadCatalog(from); err != nil && !errors.Is(err, schema.ErrBadCatalog) {
			return 0, err
		}
	}
	if err := q.table.rows.CheckWholeSchema(from); err != nil {
		return 0, err
	}
	switch {
	case len(v.unindexed)+len(v.unmigrated) > 0:
		return q.countEach(from, v)
	case q.cursor != "" && v.layout.ByValue(): // See Layout.Stored.
		return q.countEach(from, v)
	case c.TTL && (rowsOnly || !maySubtractExpired(from)):
		return q.countEach(from, v)
	}
	count, err := from.Count(v.layout.Stored(model.RangeOptions{From: v.From, To: v.To}))
	if err != nil || !c.TTL || count == 0 {
		return count, cmp.Or(err, v.firstUnreadable())
	}
	expired, known, err := q.countExpired(from, v, count)
	switch {
	case errors.Is(err, once.ErrDenied): // Only selected rows with a lease need the right to their deadlines.
		return q.countEach(from, v)
	case err != nil:
		return 0, err
	case !known:
		return q.countEach(from, v)
	}
	return count - expired, v.firstUnreadable()
}

// maySubtractExpired reports whether a count may read deadlines instead of the selected keys.
func maySubtractExpired(from source.Source) bool {
	switch from := from.(type) {
	case *source.Snapshot:
		return true
	case source.InTx:
		// A commit has to check each row, because a new TTL can change the count without changing the keys. And a
		// remote user may lack the right to the deadlines, which would fail the transaction.
		attempt := from.Tx.Internal()
		return attempt.ReadOnly && txscope.IsEmbedded(attempt.DB)
	}
	return false
}

// countExpired returns how many of the stored keys of a view belong to expired rows, if the deadlines alone tell that
// with little work.
func (q *Selection) countExpired(from source.Source, v *view, stored int) (expired int, known bool, err error) {
	t := q.table
	deadlines := model.RangeOptions{Prefix: []byte(t.schema.Deadlines)}
	if q.index == nil {
		deadlines = model.RangeOptions{From: t.deadlineBound(v.From), To: t.deadlineBound(v.To)}
	} else if n, err := from.Count(deadlines); err != nil || n > stored {
		return 0, false, err
	}
	first, end := deadlines.Bounds()
	var rowKeys [][]byte
	var passed []model.Item
	for items, err := range source.ScanReused(from, first, end) {
		if err != nil {
			return 0, false, err
		}
		now := from.Now()
		for _, item := range items {
			if !rows.HasPassed(rows.DeadlineOf(item, item), now) {
				continue
			}
			if len(passed) == maxSubtracted {
				return 0, false, nil
			}
			// The next page reuses the item's memory.
			passed = append(passed, model.Item{Value: bytes.Clone(item.Value), Lease: item.Lease})
			rowKeys = append(rowKeys, source.Join(t.schema.Rows, item.Key[len(t.schema.Deadlines):]))
		}
	}
	// A deadline may have outlived its row, or the row's TTL.
	for done := 0; done < len(passed); {
		items, err := source.GetLeading(from, rowKeys[done:min(done+source.ChunkItems, len(passed))])
		if err != nil {
			return 0, false, err
		}
		for _, row := range items {
			if rows.HasPassed(rows.DeadlineOf(row, passed[done]), from.Now()) {
				expired++
			}
			done++
		}
	}
	// A row's key does not tell how many entries it has in a range of an index.
	return expired, q.index == nil || expired == 0, nil
}

// deadlineBound converts a bound of a range of rows to that of their deadlines.
func (t *Table) deadlineBound(bound []byte) []byte {
	switch rowKey, ok := bytes.CutPrefix(bound, []byte(t.schema.Rows)); {
	case ok:
		return source.Join(t.schema.Deadlines, rowKey)
	case string(bound) < t.schema.Rows:
		return []byte(t.schema.Deadlines)
	}
	return model.PrefixEnd([]byte(t.schema.Deadlines))
}

// countEach reads the keys of a view, and the deadlines of those that have a lease.
func (q *Selection) countEach(from source.Source, v *view) (int, error) {
	v.KeysOnly = true
	count := 0
	for items, err := range v.scan(from, q.related(from, v)) {
		if err != nil {
			return 0, err
		}
		rows := slices.Clone(items) // An entry has the lease of its row.
		for i, key := range q.storeKeysOf(v, items) {
			rows[i].Key = key
		}
		rows = slices.DeleteFunc(rows, func(row model.Item) bool { return v.unmigrated[string(row.Key)].Deleted })
		expired, err := q.table.rows.ExpiredAmong(from, rows)
		if err != nil {
			return 0, err
		}
		count += len(slices.DeleteFunc(expired, func(is bool) bool { return is }))
	}
	return count, v.firstUnreadable()
}
