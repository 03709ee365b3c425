package query

import (
	"bytes"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// viewScan passes the keys of a view to a visitor, in chunks. An index's keys are long, and include the entries of
// unindexed rows. Its stages are methods, because a chain of iterators would allocate more than a small query's rows.
type viewScan struct {
	view    *view
	from    source.Source
	visitor chunkVisitor
	// related is for ScanAhead.
	related source.RelatedKeys

	converter tablecatalog.Converter
	// unindexed has the view's computed entries that are still ahead.
	unindexed []model.Item
	// passed counts the stored keys of the current range, and last is the last of them.
	passed int
	last   []byte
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
func (v *view) scan(from source.Source, expected int, related source.RelatedKeys) iter.Seq2[[]model.Item, error] {
	return func(yield func([]model.Item, error) bool) {
		s := viewScan{view: v, from: from, visitor: yielder(yield), related: related}
		if _, err := s.run(expected); err != nil {
			yield(nil, err)
		}
	}
}

// run visits all keys, and reports whether the visitor wants more. If expected is not 0, it reads that many at first.
func (s *viewScan) run(expected int) (more bool, err error) {
	v := s.view
	s.unindexed = v.unindexed
	if v.memory != nil {
		s.converter.Memory = &v.memory.longKeys
	}
	if v.only != nil {
		more, err = s.readKey()
	} else {
		more, err = s.readRanges(expected)
	}
	if more {
		more, err = s.merge(s.converter.Held)
	}
	if more {
		more, err = s.visit(s.unindexed)
	}
	return more, err
}

func (s *viewScan) readKey() (more bool, _ error) {
	entries, err := s.view.reads.Get(s.from, s.view.only)
	if len(entries) == 0 {
		return err == nil, err
	}
	return s.take(entries)
}

func (s *viewScan) readRanges(expected int) (more bool, err error) {
	opts := s.view.layout.Stored(s.view.RangeOptions)
	for opts.Limit = expected; ; opts.Limit = min(2*opts.Limit, kvlimit.MaxLimit) {
		s.passed = 0
		if s.view.reads != nil {
			more, err = s.readPages(opts)
		} else {
			more, err = s.readSource(opts)
		}
		switch {
		case !more || expected == 0 || s.passed < opts.Limit:
			return more, err
		case opts.Reverse:
			opts.To = bytes.Clone(s.last) // The next read may reuse its memory.
		default:
			opts.From = source.Successor(s.last)
		}
	}
}

// readSource takes a range from the source.
func (s *viewScan) readSource(opts model.RangeOptions) (more bool, _ error) {
	for items, err := range source.ScanAhead(s.from, opts, s.related) {
		if err != nil {
			return false, err
		}
		if more, err := s.take(items); !more {
			return false, err
		}
	}
	return true, nil
}

// readPages takes a range from the view's reads.
func (s *viewScan) readPages(opts model.RangeOptions) (more bool, _ error) {
	ctx, _ := s.from.Store()
	opts.MaxBytes = source.PageBytes
	for page, err := range paging.Read(ctx, s.view.reads, opts, uint64(opts.Limit)) {
		if err != nil {
			return false, err
		}
		for items := range slices.Chunk(page.Items, source.ChunkItems) {
			if more, err := s.take(items); !more {
				return false, err
			}
		}
	}
	return true, nil
}

// take passes on the next stored keys, of which there is at least one.
func (s *viewScan) take(stored []model.Item) (more bool, _ error) {
	s.passed += len(stored)
	s.last = stored[len(stored)-1].Key
	return s.merge(s.converter.Convert(&s.view.layout, &s.view.RangeOptions, stored))
}

// merge visits long keys, and the computed entries up to the last of them.
func (s *viewScan) merge(items []model.Item) (more bool, _ error) {
	v := s.view
	items = v.withoutUnmigrated(items)
	if len(items) == 0 {
		return true, nil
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
	return s.visit(items)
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
