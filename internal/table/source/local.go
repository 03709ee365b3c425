package source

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

// LocalReads makes the reads of a query from a replica in this process. If it is nil, its methods read from the
// source as usual, and their results belong to the caller.
type LocalReads struct {
	from Source
	// selected has the last result of Get or Range, and rows that of GetLeading.
	selected, rows txscope.Read
	key            [1][]byte
	// Memory is the caller's. It is reused along with the reads, so the caller must leave no reference in it.
	Memory any
}

var idleReads = sync.Pool{New: func() any { return new(LocalReads) }}

// OpenReads returns nil unless a source is local and has no writes to show or reads to track.
func OpenReads(from Source) *LocalReads {
	if _, db := from.Store(); WritableTx(from) != nil || !txscope.IsLocal(db) {
		return nil
	}
	l := idleReads.Get().(*LocalReads)
	l.from = from
	return l
}

// Release ends the use of l and of all its results.
func (l *LocalReads) Release() {
	if l == nil {
		return
	}
	l.from = nil
	l.selected.Reset()
	l.rows.Reset()
	idleReads.Put(l)
}

// read reads at the source's revision.
func (l *LocalReads) read(r *txscope.Read) error {
	s, ok := l.from.(*Snapshot)
	switch {
	case !ok:
		return l.from.Untracked().(untrackedTx).reader().ReadInto(r)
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

// Get returns the item of a key, or no item. It is valid until the next Get or Range.
func (l *LocalReads) Get(from Source, key []byte) ([]model.Item, error) {
	if l == nil {
		item, found, err := from.Get(key)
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

// Range implements paging.Store. A page is valid until the next Get or Range.
func (l *LocalReads) Range(_ context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	l.selected.Keys = nil
	l.selected.Range = opts
	err := l.read(&l.selected)
	return l.selected.Result, err
}

// Scan is from.Scan. A chunk is valid until the next chunk, Get or Range.
func (l *LocalReads) Scan(from Source, opts model.RangeOptions) iter.Seq2[[]model.Item, error] {
	if l == nil {
		return from.Scan(opts)
	}
	ctx, _ := from.Store()
	return scanPages(ctx, l, opts)
}

// GetLeading is the function of that name. The items are valid until its next call.
func (l *LocalReads) GetLeading(from Source, keys [][]byte) ([]model.Item, error) {
	if _, db := from.Store(); l == nil || !txscope.IsLocal(db) { // A handle may have lost its replica meanwhile.
		return GetLeading(from, keys)
	}
	l.rows.Keys = keys
	err := l.read(&l.rows)
	if _, ok := from.(*Snapshot); ok && errors.Is(err, model.ErrCompacted) {
		return GetLeading(from, keys) // It needs the revision only for rows that have changed since.
	}
	return l.rows.Result.Items, err
}
