package pebble

import (
	"bytes"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// maxIdleIterators is how many iterators a store keeps between reads.
	maxIdleIterators = 8
	// maxIteratorSteps is how many records the scans of one iterator pass before it is closed. Only then does Pebble
	// learn which tables they have found worth compacting.
	maxIteratorSteps = 4096
)

// reusableIterator is an iterator that can become idle.
type reusableIterator struct {
	*pebble.Iterator
	iteratorUse
}

// iteratorUse says for which reads an iterator can be used again.
type iteratorUse struct {
	scope *cacheScope
	// generation is the last value of Store.generation that it sees.
	generation uint64
	// forScans is set if each use sets new bounds. An iterator for gets has those of the engine.
	forScans bool
	// directory is a hash of the directory of its first get. The keys of one directory tend to be in the same tables.
	directory uint32
	// epoch is that of idleIterators.
	epoch uint64
}

// idleIterators keeps iterators from one view to the next. If a key is missing, opening an iterator and its tables
// costs more than the search. It is safe for concurrent use.
type idleIterators struct {
	// limit is 0 where memory is scarce, because an iterator holds a block of each level.
	limit int

	mu sync.Mutex
	// list has the most recently used last.
	list []reusableIterator
	// epoch counts the calls of clear.
	epoch uint64
}

// openIterator returns an iterator for a get of key, which sees at least a value of Store.generation.
func (e *Engine) openIterator(scope *cacheScope, generation uint64, key []byte) (iter reusableIterator, err error) {
	directory := crc32.ChecksumIEEE(key[:bytes.LastIndexByte(key, '/')+1])
	iter = e.store.idle.take(iteratorUse{scope: scope, generation: generation, directory: directory})
	if iter.Iterator == nil {
		iter.Iterator, err = e.store.db.NewIter(&e.points)
	}
	return iter, err
}

// openScanIterator returns an iterator with the given bounds, which it copies. It sees all earlier folds.
func (e *Engine) openScanIterator(scope *cacheScope, lower, upper []byte) (iter reusableIterator, err error) {
	// An iterator sees no later writes, so it serves only until the next generation. That counts all batches,
	// also those of a restore. Store.Drop bypasses the count, but the next engine has another scope.
	iter = e.store.idle.take(iteratorUse{scope: scope, generation: e.store.generation.Load(), forScans: true})
	if iter.Iterator == nil {
		iter.Iterator, err = e.store.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		return iter, err
	}
	iter.SetBounds(lower, upper)
	return iter, nil
}

// take removes an iterator for a use in the current epoch. The result's Iterator is nil if there is none.
func (x *idleIterators) take(use iteratorUse) reusableIterator {
	x.mu.Lock()
	defer x.mu.Unlock()
	use.epoch = x.epoch
	for i, iter := range slices.Backward(x.list) {
		if iter.iteratorUse == use {
			x.list = slices.Delete(x.list, i, i+1)
			return iter
		}
	}
	return reusableIterator{iteratorUse: use}
}

// release keeps an iterator or closes it.
func (x *idleIterators) release(iter reusableIterator) error {
	x.mu.Lock()
	if iter.epoch == x.epoch && iter.Error() == nil {
		x.list = append(x.list, iter)
		if len(x.list) <= x.limit {
			x.mu.Unlock()
			return nil
		}
		iter = x.list[0]
		x.list = slices.Delete(x.list, 0, 1)
	}
	x.mu.Unlock()
	return iter.Close()
}

// clear closes the idle iterators, and keeps those in use from becoming idle. It follows each flush and compaction,
// because an iterator holds on to the memtables and files that those replace.
func (x *idleIterators) clear() {
	x.mu.Lock()
	list := x.list
	x.list = nil
	x.epoch++
	x.mu.Unlock()
	for _, iter := range list {
		_ = iter.Close() // It had no error when it became idle.
	}
}
