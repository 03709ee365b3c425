package tableview

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrNotBuilt means that an index can't be queried.
var ErrNotBuilt = errors.New("it lacks rows")

// Row is a row of a table.
type Row struct {
	// Item is the row as it is stored. Its ModRevision is 0 if an index lists a row that does not exist.
	Item model.Item
	// Key is nil if the stored key is not of the table's type.
	Key Fields
	// IndexValue is set in a query by index.
	IndexValue Fields
	// Expires is zero without a TTL. Expired reports that it has passed.
	Expires time.Time
	Expired bool
	// Problem says what is wrong with the row's key or index entry, if anything.
	Problem string

	// position is the part of the selected key from the last slash of its prefix on.
	position []byte
	scope    *tablekey.Scope
}

// Cursor returns the Query.After that continues after the row.
func (r Row) Cursor() string { return r.scope.Cursor(r.position) }

// Query selects rows. Fields are written as for tablekey.Type.Encode. They refer to the index value if the
// query reads an index, and otherwise to the key.
type Query struct {
	// Index is a name, for its highest usable version, or an Index.ID.
	Index string
	// Pending selects the pending rows of Index, by key, instead of its entries.
	Pending bool
	// Equal are the leading fields. With StartsWith, the last of them is only the start of a string.
	Equal      []string
	StartsWith bool
	// From and To are the leading fields of an inclusive and an exclusive bound.
	From, To []string
	// After is the cursor of a row from the same query.
	After   string
	Reverse bool
	// Expired includes rows whose TTL has passed.
	Expired bool
}

// Selection is a query that is ready to run.
type Selection struct {
	// Index is the version that is read, or nil.
	Index *Index
	// Pending counts the rows that the index lacks. Unless it is zero, the result may be incomplete.
	Pending Count

	t     *Table
	query Query
	// prefix is that of the selected keys. order is the type that follows it.
	prefix string
	order  tablekey.Type
	keys   model.RangeOptions
	scope  tablekey.Scope
}

// Select checks a query. It fails with a *model.InvalidError, with model.ErrNotFound for an unknown index, or
// with ErrNotBuilt.
func (t *Table) Select(ctx context.Context, q Query) (*Selection, error) {
	s := &Selection{t: t, query: q, prefix: t.rows(), order: t.key}
	if q.Index != "" {
		if err := s.useIndex(ctx); err != nil {
			return nil, err
		}
	} else if q.Pending {
		return nil, invalid("pending", "expected an index, found none")
	}
	return s, s.setBounds()
}

func (s *Selection) useIndex(ctx context.Context) error {
	x, err := s.t.index(s.query.Index)
	if err != nil {
		return err
	}
	s.Index = &x
	if s.query.Pending {
		s.prefix = x.keys.Marks()
		return nil
	}
	s.prefix = x.keys.Entries()
	if s.order, err = tablekey.ParseType(x.Type, false); err != nil {
		return fmt.Errorf("table %s: index %s needs a newer release: %w", s.t.Name, x.Name, err)
	}
	for _, words := range []*[]string{&s.query.Equal, &s.query.From, &s.query.To} {
		*words, err = s.widenFloats(ctx, *words)
		if err != nil {
			return err
		}
	}
	if x.State == "lagging" {
		s.Pending, err = s.t.r.count(ctx, x.keys.Marks(), MaxCount)
	}
	return err
}

// ByValue reports whether the rows are selected and ordered by index value.
func (s *Selection) ByValue() bool { return s.Index != nil && !s.query.Pending }

func (s *Selection) setBounds() error {
	q := s.query
	what := "key"
	if s.ByValue() {
		what = "index value"
	}
	from, err := s.order.Encode(s.prefix, q.Equal)
	if err != nil {
		return invalid(what, "%v", err)
	}
	last := len(q.Equal) - 1
	to := model.PrefixEnd(from)
	switch {
	case q.StartsWith && (last < 0 || s.order.Classes[last] != tablekey.String):
		return invalid("prefix", "expected a string as the last given field of the %s (%v)", what, s.order)
	case q.StartsWith && s.order.Terminated(last):
		from = from[:len(from)-1]
		to = model.PrefixEnd(from)
	case !q.StartsWith && last >= 0 && !s.order.Terminated(last): // A whole key matches only itself.
		to = successor(from)
	}
	lower, upper := string(from), string(to)

	if from, err = s.order.Encode(s.prefix, q.From); err != nil {
		return invalid("from", "%v", err)
	}
	lower = max(lower, string(from))
	if to, err = s.order.Encode(s.prefix, q.To); err != nil {
		return invalid("to", "%v", err)
	} else if len(q.To) > 0 {
		upper = min(upper, string(to))
	}

	base := s.prefix[:len(s.prefix)-1] // Positions begin with the prefix's last slash.
	s.scope = tablekey.Scope{
		Table: s.t.Name, Index: s.indexOfScope(), From: lower[len(base):], To: upper[len(base):], Reverse: q.Reverse,
	}
	if q.After != "" {
		position, err := s.scope.Position(q.After)
		switch {
		case err != nil:
			return invalid("after", "%v", err)
		case q.Reverse:
			upper = min(upper, base+position)
		default:
			lower = max(lower, base+position+"\x00")
		}
	}
	s.keys = model.RangeOptions{From: []byte(lower), To: []byte(upper), Reverse: q.Reverse}
	return nil
}

// indexOfScope names the index as package table does, so that its cursors and these are interchangeable.
func (s *Selection) indexOfScope() string {
	switch {
	case s.Index == nil:
		return ""
	case s.query.Pending:
		return s.prefix // Marks have another order than entries.
	case s.Index.Version == 1:
		return s.Index.Name
	}
	return s.Index.ID()
}

// Rows yields the selected rows in order, in bounded memory. An error is the last element.
func (s *Selection) Rows(ctx context.Context) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		if s.query.Pending && s.Index.State != "lagging" {
			return // Release 0.3 may leave marks in a ready index.
		}
		var hold paging.Hold
		defer hold.Stop()
		for page, err := range s.scan(ctx) {
			if err != nil {
				yield(Row{}, err)
				return
			}
			hold.Start(ctx, s.t.r.store, s.t.Revision())
			for items := range slices.Chunk(page, batchRows) {
				if !s.yieldRows(ctx, items, yield) {
					return
				}
			}
		}
	}
}

// scan yields the selected items. Those of an index have their long keys.
func (s *Selection) scan(ctx context.Context) tablecatalog.Chunks {
	if !s.ByValue() {
		return s.t.r.pages(ctx, s.keys)
	}
	layout := s.Index.keys
	return layout.Long(s.keys, s.t.r.pages(ctx, layout.Stored(s.keys)))
}

// yieldRows yields the rows for some of the selected keys, and reports whether to continue.
func (s *Selection) yieldRows(ctx context.Context, items []model.Item, yield func(Row, error) bool) bool {
	var wanted [][]byte
	for _, item := range items {
		_, rowKey := s.split(item.Key)
		if s.Index != nil {
			wanted = append(wanted, s.t.storeKey(rowKey))
		}
		if item.Lease != 0 && !s.t.rowsOnly { // Entries and marks have the lease of their row.
			wanted = append(wanted, s.t.deadlineKey(rowKey))
		}
	}
	fetched, err := s.t.r.prefetch(ctx, wanted)
	if err != nil {
		yield(Row{}, err)
		return false
	}
	get := func(ctx context.Context, key []byte) (model.Item, error) {
		if item, ok := fetched[string(key)]; ok {
			return item, nil
		}
		return s.t.r.get(ctx, key)
	}
	for _, item := range items {
		row, err := s.row(ctx, item, get)
		switch {
		case err != nil:
			yield(Row{}, err)
			return false
		case row.Expired && !s.query.Expired:
		case row.Item.ModRevision == 0 && s.query.Pending: // A mark may outlast its row.
		case !yield(row, nil):
			return false
		}
	}
	return true
}

// split returns the index value in a selected key, if there is one, and the encoded key of its row.
func (s *Selection) split(key []byte) (value, rowKey []byte) {
	if !s.ByValue() {
		return nil, key[len(s.prefix):]
	}
	return tablekey.Split(key[len(s.prefix):], len(s.order.Classes))
}

func (t *Table) storeKey(rowKey []byte) []byte    { return append([]byte(t.rows()), rowKey...) }
func (t *Table) deadlineKey(rowKey []byte) []byte { return append([]byte(t.Name+"/due/"), rowKey...) }

// row returns the row for a selected key.
func (s *Selection) row(
	ctx context.Context, selected model.Item, get func(context.Context, []byte) (model.Item, error),
) (row Row, err error) {
	t := s.t
	value, rowKey := s.split(selected.Key)
	row = Row{Item: selected, position: selected.Key[len(s.prefix)-1:], scope: &s.scope}
	if row.Key, err = t.key.Decode(rowKey); err != nil {
		row.Problem = "the key is " + err.Error()
	}
	if s.ByValue() {
		if row.IndexValue, err = s.order.Decode(value); err != nil {
			row.Problem = "the index value is " + err.Error()
		}
	}
	if s.Index != nil {
		if row.Item, err = get(ctx, t.storeKey(rowKey)); err != nil {
			return Row{}, err
		}
		if row.Item.ModRevision == 0 {
			row.Item.Key = t.storeKey(rowKey)
			row.Problem = "the index lists a row that does not exist; rebuild the index"
		}
	}
	if row.Item.Lease == 0 || t.rowsOnly {
		return row, nil
	}
	deadline, err := get(ctx, t.deadlineKey(rowKey))
	if err != nil {
		return Row{}, err
	}
	// A write that replaces a row may leave its old deadline, so that counts only with the row's lease.
	if micros, err := strconv.ParseInt(string(deadline.Value), 10, 64); err == nil && deadline.Lease == row.Item.Lease {
		row.Expires = time.UnixMicro(micros).UTC()
		row.Expired = !t.r.now.Before(row.Expires)
	}
	return row, nil
}

// Get returns the row whose key has these fields. It fails with model.ErrNotFound if there is none, or if
// the row has expired and expired is false.
func (t *Table) Get(ctx context.Context, key []string, expired bool) (Row, error) {
	if len(key) != len(t.key.Classes) {
		return Row{}, invalid("key", "expected one value for each field of (%v), found %d", t.key, len(key))
	}
	s, err := t.Select(ctx, Query{Equal: key, Expired: true})
	if err != nil {
		return Row{}, err
	}
	for row, err := range s.Rows(ctx) {
		if err == nil && row.Expired && !expired {
			return Row{}, notFound(fmt.Sprintf("table %s: row %s expired at %s",
				t.Name, row.Key, row.Expires.Format(time.RFC3339)))
		}
		return row, err
	}
	fields, _ := t.key.Decode(bytes.TrimPrefix(s.keys.From, []byte(s.prefix))) // It has just been encoded.
	return Row{}, notFound(fmt.Sprintf("table %s has no row %s", t.Name, Fields(fields)))
}
