package query

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Selection is a table.Query without its type parameters. Its methods never modify it.
type Selection struct {
	table *Table
	// index is nil for a query by key.
	index *schema.Index
	// from and to bound the selected positions. A position is the part of a row's or an entry's key
	// from the last slash of its prefix on.
	from, to string
	// value is the encoded index value to which the query is limited, or empty.
	value string
	// cursor is the argument of Resume. locate sets after, the position to continue from, in a copy of the query.
	cursor  string
	after   string
	reverse bool
	// level applies outside a transaction.
	level model.ReadLevel
	// A selected row passes all filters. The slice is shared between copies of a query.
	filters []func(*schema.Decoded) bool
	err     error
}

// All positions are in [lowest, highest).
const lowest, highest = "/", "0"

// SelectAll selects all rows in the order of an index, or of their keys if x is nil.
func (t *Table) SelectAll(x *schema.Index) *Selection {
	return &Selection{table: t, index: x, from: lowest, to: highest}
}

// Schema returns the declaration of the table.
func (q *Selection) Schema() *schema.Table { return q.table.schema }

// order returns the format of the keys or index values by which the rows are ordered.
func (q *Selection) order() *tablekey.Shape {
	if q.index != nil {
		return q.index.Keys
	}
	return q.table.schema.Keys
}

// narrow intersects the query with [from, to), unless err reports an invalid argument.
func (q *Selection) narrow(argument string, from, to []byte, err error) *Selection {
	c := *q
	if err != nil {
		c.err = errors.Join(q.err, q.table.schema.Invalid(argument, err))
	}
	bounds := string(from) + string(to) // one allocation
	c.from, c.to = max(q.from, bounds[:len(from)]), min(q.to, bounds[len(from):])
	return &c
}

// From selects the keys or index values that are at least low.
func From[S any](q *Selection, low S) *Selection {
	from, err := tablekey.Codec[S]{Shape: q.order()}.Encode(lowest, low)
	return q.narrow("From", from, []byte(highest), err)
}

// To selects the keys or index values that are less than high.
func To[S any](q *Selection, high S) *Selection {
	to, err := tablekey.Codec[S]{Shape: q.order()}.Encode(lowest, high)
	return q.narrow("To", nil, to, err)
}

// Where selects the entries with an index value.
func Where[I any](all *Selection, value I) *Selection {
	from := append(make([]byte, 0, tablekey.UsualBytes), lowest...)
	return all.where(tablekey.Codec[I]{Shape: all.index.Keys}.Append(from, value))
}

// where selects the entries with the index value whose first position is from, unless err reports an invalid one.
func (q *Selection) where(from []byte, err error) *Selection {
	to := append(make([]byte, 0, tablekey.UsualBytes), from...)
	if err == nil {
		to[len(to)-1]++ // This is model.PrefixEnd, since the value ends with a terminator.
	}
	q = q.narrow("value", from, to, err)
	q.value = q.from[len(lowest):]
	return q
}

// Prefix selects the tuples that begin with these fields.
func (q *Selection) Prefix(fields []any) *Selection {
	prefix, count, err := q.order().EncodeLeading(lowest, fields)
	if err == nil && q.order().Len() == 1 {
		err = errors.New("expected a query ordered by a tuple; use StartsWith to match the start of a string")
	}
	if count > 0 && !q.order().Terminated(count-1) { // The whole key matches only itself.
		return q.narrow("Prefix", prefix, append(prefix, 0), err)
	}
	return q.narrow("Prefix", prefix, model.PrefixEnd(prefix), err)
}

// StartsWith is Prefix, but the last argument only has to match the start of its field.
func (q *Selection) StartsWith(fields []any) *Selection {
	prefix, count, err := q.order().EncodeLeading(lowest, fields)
	switch {
	case err != nil:
	case count == 0 || !q.order().IsString(count-1):
		err = errors.New("expected a string or a byte slice as the last argument")
	case q.order().Terminated(count - 1):
		prefix = prefix[:len(prefix)-1]
	}
	return q.narrow("StartsWith", prefix, model.PrefixEnd(prefix), err)
}

// Filter selects the rows for which keep returns true. valid is false if the program has passed no function.
func (q *Selection) Filter(valid bool, keep func(*schema.Decoded) bool) *Selection {
	if !valid {
		return q.narrow("Filter", nil, nil, errors.New("expected a function, found nil"))
	}
	c := *q
	c.filters = append(slices.Clip(q.filters), keep)
	return &c
}

// accepts reports whether a row passes the filters. One with an error does, so that the caller learns of it.
func (q *Selection) accepts(row *schema.Decoded) bool {
	for _, filter := range q.filters {
		if row.Err == nil && !filter(row) {
			return false
		}
	}
	return true
}

// Reversed selects the same rows in descending order.
//
//go:noinline
func (q *Selection) Reversed() *Selection {
	c := *q
	c.reverse = true
	return &c
}

// At sets the read level of Snapshot.
//
//go:noinline
func (q *Selection) At(level model.ReadLevel) *Selection {
	c := *q
	c.level = level
	return &c
}

// Snapshot returns the source for a run outside a transaction.
func (q *Selection) Snapshot(ctx context.Context, db model.DB) *source.Snapshot {
	return source.AtLevel(ctx, db, q.level)
}
