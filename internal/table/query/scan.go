package query

import (
	"bytes"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// viewScan reads the keys of a view by requests, and passes them to a visitor in chunks. An index's keys are long, and
// include the entries of unindexed rows.
type viewScan struct {
	view    *view
	from    source.Source
	visitor chunkVisitor
	// related is for ScanAhead.
	related source.RelatedKeys

	scanState
}

// scanState is how far the stored keys of a view have been read. Its methods read nothing themselves.
type scanState struct {
	// left has the stored keys from the last advance on, and how many of them to read before the next.
	left model.RangeOptions
	// passed counts the keys that were taken since then, and last is the last of them.
	passed int
	last   []byte

	converter tablecatalog.Converter
	// unindexed has the view's computed entries that are still ahead.
	unindexed []model.Item
}

// beginScan returns the state before the first read. If expected is not 0, that reads so many keys.
func (v *view) beginScan(expected int) (s scanState) {
	s.unindexed = v.unindexed
	if v.only == nil {
		s.left = v.layout.Stored(v.RangeOptions)
		s.left.Limit = expected
	}
	return s
}

// advance removes the keys that were taken from left.
func (s *scanState) advance() {
	if s.passed == 0 {
		return
	}
	s.left = source.After(s.left, s.last)
	if s.passed < s.left.Limit {
		// The page was cut by its size. Compaction waits for the scan until a page has reached its limit.
		s.left.Limit -= s.passed
	} else {
		s.left.Limit = min(2*s.left.Limit, kvlimit.MaxLimit) // The keys have not been enough.
	}
	s.passed = 0
}

// take returns the view's keys for the next stored ones, of which there is at least one. It modifies those.
func (s *scanState) take(v *view, stored []model.Item) []model.Item {
	s.passed += len(stored)
	s.last = stored[len(stored)-1].Key
	return s.merge(v, s.converter.Convert(&v.layout, &v.RangeOptions, stored))
}

// rest returns the view's keys that follow the last stored one.
func (s *scanState) rest(v *view) []model.Item {
	held := s.merge(v, s.converter.Held)
	return append(slices.Clip(held), s.unindexed...)
}

// merge returns long keys, and the computed entries up to the last of them.
func (s *scanState) merge(v *view, items []model.Item) []model.Item {
	items = v.withoutUnmigrated(items)
	if len(items) == 0 || len(s.unindexed) == 0 {
		return items
	}
	n, found := slices.BinarySearchFunc(s.unindexed, items[len(items)-1], v.compare)
	if found {
		n++
	}
	if n > 0 {
		items = slices.Concat(items, s.unindexed[:n])
		slices.SortFunc(items, v.compare)
		// Release 0.3 leaves the mark when it indexes a row.
		items = slices.CompactFunc(items, func(a, b model.Item) bool { return bytes.Equal(a.Key, b.Key) })
		s.unindexed = s.unindexed[n:]
	}
	return items
}

// chunkVisitor takes the chunks of a viewScan.
type chunkVisitor interface {
	// visitChunk reports whether to continue, which it doesn't after an error.
	visitChunk(items []model.Item) (more bool, _ error)
}

// yielder is the body of a loop as a chunkVisitor.
type yielder func([]model.Item, error) bool

func (y yielder) visitChunk(items []model.Item) (more bool, _ error) { return y(items, nil), nil }

// scan yields the chunks of a viewScan. An error is the last element.
func (v *view) scan(from source.Source, related source.RelatedKeys) iter.Seq2[[]model.Item, error] {
	return func(yield func([]model.Item, error) bool) {
		s := viewScan{view: v, from: from, visitor: yielder(yield), related: related, scanState: v.beginScan(0)}
		if _, err := s.run(); err != nil {
			yield(nil, err)
		}
	}
}

// run visits the keys that are left, and reports whether the visitor wants more.
func (s *viewScan) run() (more bool, err error) {
	if s.view.only != nil {
		more, err = s.readKey()
	} else {
		more, err = s.readRanges()
	}
	if !more {
		return false, err
	}
	return s.visit(s.rest(s.view))
}

func (s *viewScan) readKey() (more bool, _ error) {
	entry, found, err := s.from.Get(s.view.only)
	if !found {
		return err == nil, err
	}
	return s.visit(s.take(s.view, []model.Item{entry}))
}

func (s *viewScan) readRanges() (more bool, _ error) {
	for {
		for items, err := range source.ScanAhead(s.from, s.left, s.related) {
			if err != nil {
				return false, err
			}
			if more, err := s.visit(s.take(s.view, items)); !more {
				return false, err
			}
		}
		if s.left.Limit == 0 || s.passed < s.left.Limit {
			return true, nil
		}
		s.advance()
	}
}

func (s *viewScan) visit(items []model.Item) (more bool, _ error) {
	size := source.ChunkItems
	if _, ok := source.AsUpdate(s.from); ok { // The body of the loop may change the rows that follow.
		size = 1
	}
	for len(items) > 0 {
		n := min(size, len(items))
		if more, err := s.visitor.visitChunk(items[:n:n]); !more {
			return false, err
		}
		items = items[n:]
	}
	return true, nil
}

// related returns a function for ScanAhead, which lists what a query reads for one of its stored items.
func (q *Selection) related(from source.Source, v *view) source.RelatedKeys {
	list := source.ListRows(from)
	return func(item model.Item) (keys [][]byte) {
		storeKey := item.Key
		if q.index != nil {
			_, rowKey := v.layout.Split(item)
			storeKey = source.Join(q.table.schema.Rows, rowKey)
		}
		if !v.KeysOnly {
			list(model.Item{Key: storeKey, Value: item.Value, Lease: item.Lease})
		}
		if q.index != nil && !v.KeysOnly {
			keys = append(keys, storeKey)
		}
		if item.Lease != 0 && !q.table.schema.StateAt(from).RowsOnly.Load() { // An entry has the lease of its row.
			keys = append(keys, source.Join(q.table.schema.Deadlines, q.table.schema.RowKey(storeKey)))
		}
		return keys
	}
}
