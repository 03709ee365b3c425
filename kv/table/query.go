package table

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Query selects rows of a Table[K, V]. A query on a table is ordered by key, and S is the key type.
// A query on an index is ordered by index value, and S is the type of the index values.
//
// Get a Query from Table.Query, Secondary.Query or Secondary.Where. The methods From, To, Prefix,
// StartsWith, After and Reverse return a modified copy of the query. An invalid argument to these
// methods is reported only when the query runs. Rows, First, Count and Page run the query on a
// store. RowsIn, FirstIn and CountIn run it in a transaction.
//
// A query fails with ErrNotBuilt if its index still needs [Secondary.Build].
type Query[S, K, V any] struct {
	table *Table[K, V]
	// index is nil for a query by key.
	index *index[V]
	order keyCodec[S]
	// from and to bound the selected positions. A position is the part of a row's or an entry's key
	// from the last slash of its prefix on.
	from, to string
	// after is the position of a cursor, or empty.
	after   string
	reverse bool
	err     error
}

// All positions are in [lowest, highest).
const lowest, highest = "/", "0"

// Cursor marks the end of a page that [Query.Page] returned. A cursor needs no escaping in a URL,
// and does not expire. It contains the last row's key and index value, encoded but not encrypted.
// Even a forged cursor cannot make a query return rows that the query does not select.
type Cursor string

// Query returns a query for all rows in key order.
func (t *Table[K, V]) Query() Query[K, K, V] {
	return Query[K, K, V]{table: t, order: t.keys, from: lowest, to: highest}
}

// narrow intersects the query with [from, to), unless err reports an invalid argument.
func (q Query[S, K, V]) narrow(argument string, from, to []byte, err error) Query[S, K, V] {
	if err != nil {
		q.err = errors.Join(q.err, q.table.space.invalid(argument, err))
	}
	q.from, q.to = max(q.from, string(from)), min(q.to, string(to))
	return q
}

// From selects the rows whose key (or index value, in an index query) is at least low.
func (q Query[S, K, V]) From(low S) Query[S, K, V] {
	from, err := q.order.encode(lowest, low)
	return q.narrow("From", from, []byte(highest), err)
}

// To selects the rows whose key (or index value, in an index query) is less than high.
func (q Query[S, K, V]) To(high S) Query[S, K, V] {
	to, err := q.order.encode(lowest, high)
	return q.narrow("To", nil, to, err)
}

// Prefix selects the rows whose key (or index value, in an index query) begins with the given
// fields. The key or index value must be a struct with at least two fields. Pass the values of the
// struct's leading fields as separate arguments.
func (q Query[S, K, V]) Prefix(fields ...any) Query[S, K, V] {
	prefix, count, err := q.order.encodeLeading(lowest, fields)
	if err == nil && len(q.order.fields) == 1 {
		err = errors.New("expected a query ordered by a tuple; use StartsWith to match the start of a string")
	}
	if count > 0 && !q.order.terminated(count-1) { // The whole key matches only itself.
		return q.narrow("Prefix", prefix, append(prefix, 0), err)
	}
	return q.narrow("Prefix", prefix, model.PrefixEnd(prefix), err)
}

// StartsWith is like [Query.Prefix], but the last argument only has to match the start of its
// field. That argument must be a string or a byte slice. StartsWith also works if the key or index
// value is a plain string or byte slice, rather than a struct.
func (q Query[S, K, V]) StartsWith(fields ...any) Query[S, K, V] {
	prefix, count, err := q.order.encodeLeading(lowest, fields)
	switch {
	case err != nil:
	case count == 0 || q.order.fields[count-1].class != classString:
		err = errors.New("expected a string or a byte slice as the last argument")
	case q.order.terminated(count - 1):
		prefix = prefix[:len(prefix)-1]
	}
	return q.narrow("StartsWith", prefix, model.PrefixEnd(prefix), err)
}

// Reverse makes the query return its rows in descending order.
func (q Query[S, K, V]) Reverse() Query[S, K, V] {
	q.reverse = true
	return q
}

// After selects the rows after a cursor that Page returned for the same query. An empty cursor
// skips no rows.
func (q Query[S, K, V]) After(cursor Cursor) Query[S, K, V] {
	position, err := base64.RawURLEncoding.DecodeString(string(cursor))
	if err != nil || len(position) > model.MaxKeyBytes || len(position) > 0 && position[0] != lowest[0] {
		return q.narrow("cursor", nil, nil, fmt.Errorf("expected one that Page returned, found %.40q", cursor))
	}
	q.after = string(position)
	return q
}

// Rows yields the selected rows. The read is linearizable, and fetches the rows in pages, all at
// one revision. Rows fails with kv.ErrCompacted if that revision is compacted before the last page
// has been read.
//
// An error about one row (a *DecodeError or ErrIndexMismatch) is yielded with that row's key, if
// the key can be decoded. The loop may continue after such an error. Any other error ends the
// sequence.
func (q Query[S, K, V]) Rows(ctx context.Context, db model.DB) iter.Seq2[Row[K, V], error] {
	return func(yield func(Row[K, V], error) bool) { q.rows(&snapshot{ctx: ctx, db: db}, yield) }
}

// RowsIn is like Rows, but runs in a transaction. It sees the transaction's writes, and the loop's
// body may write to the transaction.
func (q Query[S, K, V]) RowsIn(tx *txn.Tx) iter.Seq2[Row[K, V], error] {
	return func(yield func(Row[K, V], error) bool) { q.rows(inTx{tx}, yield) }
}

// First returns the first selected row, or fails with kv.ErrNotFound.
func (q Query[S, K, V]) First(ctx context.Context, db model.DB) (Row[K, V], error) {
	return q.first(&snapshot{ctx: ctx, db: db})
}

// FirstIn is like First, but runs in a transaction.
func (q Query[S, K, V]) FirstIn(tx *txn.Tx) (Row[K, V], error) { return q.first(inTx{tx}) }

// Count returns the number of selected rows, without reading their values. A row with several index
// values (see [MultiIndex]) counts once for each distinct value that the query selects.
func (q Query[S, K, V]) Count(ctx context.Context, db model.DB) (int, error) {
	return q.count(&snapshot{ctx: ctx, db: db})
}

// CountIn is like Count, but runs in a transaction.
func (q Query[S, K, V]) CountIn(tx *txn.Tx) (int, error) { return q.count(inTx{tx}) }

// Page returns up to size rows, and a cursor to pass to After for the next page. size must be
// positive. The cursor is empty if no rows follow. Different pages may be read at different
// revisions.
//
// Rows that cannot be decoded or do not match their index entry are left out and reported in the
// error. The other rows and the cursor are valid in that case.
func (q Query[S, K, V]) Page(ctx context.Context, db model.DB, size int) (rows []Row[K, V], next Cursor, _ error) {
	if size < 1 {
		return nil, "", q.table.space.invalid("page size", fmt.Errorf("expected at least 1, found %d", size))
	}
	var last []byte
	var failures []error
	err := q.run(&snapshot{ctx: ctx, db: db}, min(size, model.MaxLimit-1)+1, func(m match[K, V]) bool {
		switch {
		case len(rows)+len(failures) == size:
			next = Cursor(base64.RawURLEncoding.EncodeToString(last))
			return false
		case m.err != nil:
			failures = append(failures, m.err)
		default:
			rows = append(rows, m.row)
		}
		last = m.position
		return true
	})
	if err != nil {
		return nil, "", err
	}
	return rows, next, errors.Join(failures...)
}

// match is a selected row. err concerns only this row.
type match[K, V any] struct {
	position []byte
	row      Row[K, V]
	err      error
}

func (q Query[S, K, V]) rows(from source, yield func(Row[K, V], error) bool) {
	if err := q.run(from, 0, func(m match[K, V]) bool { return yield(m.row, m.err) }); err != nil {
		yield(Row[K, V]{}, err)
	}
}

func (q Query[S, K, V]) first(from source) (Row[K, V], error) {
	var first *match[K, V]
	if err := q.run(from, 1, func(m match[K, V]) bool { first = &m; return false }); err != nil {
		return Row[K, V]{}, err
	}
	if first == nil {
		return Row[K, V]{}, fmt.Errorf("table %s: no row matches the query: %w", q.table.space.name, model.ErrNotFound)
	}
	return first.row, first.err
}

func (q Query[S, K, V]) count(from source) (int, error) {
	opts, _, err := q.locate(from)
	if err != nil {
		return 0, err
	}
	opts.Reverse = false
	return from.count(opts)
}

// locate returns the keys that the query selects, and the offset of the position in each.
func (q Query[S, K, V]) locate(from source) (opts model.RangeOptions, offset int, err error) {
	if q.err != nil {
		return opts, 0, q.err
	}
	prefix := q.table.space.rows
	if q.index != nil {
		keys, err := q.index.readable(q.table.space, from)
		if err != nil {
			return opts, 0, err
		}
		prefix = keys.entries()
	}
	if q.after != "" && q.reverse {
		q.to = min(q.to, q.after)
	} else if q.after != "" {
		q.from = max(q.from, q.after+"\x00")
	}
	offset = len(prefix) - len(lowest)
	bound := func(position string) []byte {
		// Keys are shorter than MaxBoundBytes, so cutting a bound there selects the same keys.
		key := []byte(prefix[:offset] + position)
		return key[:min(len(key), model.MaxBoundBytes)]
	}
	return model.RangeOptions{From: bound(q.from), To: bound(q.to), Reverse: q.reverse}, offset, nil
}

// run calls visit for up to limit matches, or all if limit is 0, until it returns false.
func (q Query[S, K, V]) run(from source, limit int, visit func(match[K, V]) bool) error {
	opts, offset, err := q.locate(from)
	if err != nil {
		return err
	}
	opts.Limit = limit
	for items, err := range from.scan(opts) {
		if err != nil {
			return err
		}
		var matches []match[K, V]
		if q.index != nil {
			if matches, err = q.follow(from, items, offset); err != nil {
				return err
			}
		} else {
			for _, item := range items {
				row, err := q.table.decodeRow(item)
				matches = append(matches, match[K, V]{item.Key[offset:], row, err})
			}
		}
		for _, m := range matches {
			if !visit(m) {
				return nil
			}
		}
	}
	return nil
}

// follow returns the rows that index entries point to. It checks that each row has its entry's
// value, which fails if the index function has changed or the row was written as a raw key.
func (q Query[S, K, V]) follow(from source, entries []model.Item, offset int) ([]match[K, V], error) {
	values, storeKeys := make([][]byte, len(entries)), make([][]byte, len(entries))
	for i, entry := range entries {
		value, rowKey := q.order.split(entry.Key[offset+len(lowest):])
		values[i], storeKeys[i] = value, join(q.table.space.rows, rowKey)
	}
	items, err := from.getAll(storeKeys)
	if err != nil {
		return nil, err
	}
	matches := make([]match[K, V], 0, len(entries))
	for i, item := range items {
		m := match[K, V]{position: entries[i].Key[offset:]}
		var current []string
		if item.Key == nil {
			m.row.Key, m.err = q.table.decodeKey(storeKeys[i])
		} else if m.row, m.err = q.table.decodeRow(item); m.err == nil {
			current, _ = q.index.values(m.row.Value) // An error leaves no values.
		}
		if m.err == nil && !contains(current, string(values[i])) {
			// A transaction may have removed the entry after its range had fetched it.
			if _, exists, err := from.get(entries[i].Key); err != nil {
				return nil, err
			} else if !exists {
				continue
			}
			m.row, m.err = Row[K, V]{Key: m.row.Key}, q.index.stale(q.table.space, storeKeys[i])
		}
		matches = append(matches, m)
	}
	return matches, nil
}

func (x *index[V]) stale(s *keyspace, storeKey []byte) error {
	return s.indexError(x.name, ErrIndexMismatch,
		"its entries for %q differ from the row; if the index function has changed, call Rebuild", storeKey)
}
