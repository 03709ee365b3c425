package table

import (
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A query reads in three ways: one key, the pages of a range, and the rows for some entries. On a replica in this
// process, collecting their results as garbage would cost more than the reads. So those go into reused memory.
// Each read ends before the query looks at its result, so the program's code never runs while the store waits.

// localReads makes the reads of a query from a replica in this process. If it is nil, its methods read from the
// source as usual, and their results belong to the caller.
type localReads struct {
	from source
	// selected has the last result of get or Range, and rows that of getLeading.
	selected, rows txscope.Read
	key            [1][]byte
	// These are memory for the keys that the query computes.
	bounds            [boundBytes]byte
	usedBounds        int
	longKeys, rowKeys []byte
	storeKeys         [chunkItems][]byte
	// run and view save a query their allocations.
	run  queryRun
	view view
}

// boundBytes is enough for the bounds of a usual query.
const boundBytes = 512

var idleReads = sync.Pool{New: func() any { return new(localReads) }}

// openReads returns nil unless a source is local and has no writes to show or reads to track.
func openReads(from source) *localReads {
	if _, db := from.store(); mayWrite(from) || !txscope.IsLocal(db) {
		return nil
	}
	l := idleReads.Get().(*localReads)
	l.from = from
	return l
}

// release ends the use of l and of all its results.
func (l *localReads) release() {
	if l == nil {
		return
	}
	l.from = nil
	l.run = queryRun{}
	l.view = view{}
	l.usedBounds = 0
	l.selected.Reset()
	l.rows.Reset()
	idleReads.Put(l)
}

// read reads at the source's revision.
func (l *localReads) read(r *txscope.Read) error {
	s, ok := l.from.(*snapshot)
	switch {
	case !ok:
		return l.from.untracked().(untracked).reader().ReadInto(r)
	case s.isEmpty():
		r.SetEmpty()
		return nil
	}
	err := r.From(s.ctx, s.db, s.readPoint())
	if err == nil {
		s.pin(r.Result.Revision)
	}
	return err
}

// get returns the item of a key, or no item. It is valid until the next get or Range.
func (l *localReads) get(from source, key []byte) ([]model.Item, error) {
	if l == nil {
		item, found, err := from.get(key)
		if !found {
			return nil, err
		}
		return []model.Item{item}, nil
	}
	l.key[0] = key
	l.selected.Keys = l.key[:]
	if err := l.read(&l.selected); err != nil || l.selected.Result.Items[0].Key == nil {
		return nil, err
	}
	return l.selected.Result.Items, nil
}

// Range implements paging.Store. A page is valid until the next get or Range.
func (l *localReads) Range(_ context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	l.selected.Keys = nil
	l.selected.Range = opts
	err := l.read(&l.selected)
	return l.selected.Result, err
}

// scan is from.scan. A chunk is valid until the next chunk, get or Range.
func (l *localReads) scan(from source, opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	if l == nil {
		return from.scan(opts)
	}
	ctx, _ := from.store()
	return scanPages(ctx, l, opts)
}

// getLeading is the function of that name. The items are valid until its next call.
func (l *localReads) getLeading(from source, keys [][]byte) ([]model.Item, error) {
	if _, db := from.store(); l == nil || !txscope.IsLocal(db) { // A handle may have lost its replica meanwhile.
		return getLeading(from, keys)
	}
	l.rows.Keys = keys
	err := l.read(&l.rows)
	if _, ok := from.(*snapshot); ok && errors.Is(err, model.ErrCompacted) {
		return getLeading(from, keys) // It needs the revision only for rows that have changed since.
	}
	return l.rows.Result.Items, err
}

// boundMemory returns an empty slice with a capacity of n, which is valid until release.
func (l *localReads) boundMemory(n int) []byte {
	if l == nil || n > len(l.bounds)-l.usedBounds {
		return make([]byte, 0, n)
	}
	start := l.usedBounds
	l.usedBounds += n
	return l.bounds[start:start:l.usedBounds]
}

// newRun returns a zero run, whose view uses l.
func (l *localReads) newRun() *queryRun {
	if l == nil {
		return &queryRun{view: new(view)}
	}
	l.view.reads = l
	l.run.view = &l.view
	return &l.run
}
