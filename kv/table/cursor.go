package table

import "github.com/ledgerkv/ledgerkv/internal/table/tablekey"

// Cursor marks the end of a page that [Query.Page] returned. A cursor needs no escaping in a URL,
// and does not expire. It contains the last row's key and index value, encoded but not encrypted.
// Even a forged cursor cannot make a query return rows that the query does not select.
type Cursor string

// After selects the rows after a cursor that Page returned for the same query. An empty cursor skips no rows.
//
// The query fails with a *kv.InvalidError if the cursor came from another table, index, version of the index, range
// or direction. Filters are functions, and are not compared.
func (q Query[S, K, V]) After(cursor Cursor) Query[S, K, V] {
	return Query[S, K, V]{q.selection.resume(cursor)}
}

//go:noinline
func (q *selection) resume(cursor Cursor) *selection {
	c := *q
	c.cursor = cursor
	return &c
}

func (q *selection) scope() tablekey.Scope {
	scope := tablekey.Scope{Table: q.table.name, From: q.from, To: q.to, Reverse: q.reverse}
	if q.index != nil {
		scope.Index = q.index.name
	}
	return scope
}

// resolved returns the query with the position of its cursor. The cursor is checked only when the query runs, because
// Reverse or a bound may follow After.
func (q *selection) resolved() (*selection, error) {
	if q.cursor == "" || q.after != "" { // A Delete moves on from the cursor.
		return q, nil
	}
	position, err := q.scope().Position(string(q.cursor))
	if err != nil {
		return nil, q.table.invalid("cursor", err)
	}
	c := *q
	c.after = position
	return &c, nil
}
