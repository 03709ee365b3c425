package pebble

import (
	"bytes"
	"errors"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// A read or a compaction holds one block of each sublevel of L0, and a block is at least as large as its
// largest value. Pebble limits the sublevels by a count that is fixed when it opens. So while L0 has large
// values, the store stops commits at fewer sublevels, and compacts L0 itself. See Options.MergeBytes.

const (
	// minSublevels is the lowest limit. One sublevel needs no merging.
	minSublevels = 2
	// ownSublevels is the fewest sublevels at which Pebble compacts L0 by itself.
	ownSublevels = 8
)

// depthLimit derives the limit of L0's sublevels from the size of its records. It is safe for concurrent use.
type depthLimit struct {
	// budget is Options.MergeBytes.
	budget int64

	mu sync.Mutex
	// largest is the size of the largest record that may be in L0 or on its way there, or 0 if none matters.
	largest int64
	// written is health.written as of the last record of about that size.
	written int64
}

// note records the largest record of a batch, and reports whether that may have lowered the limit.
func (d *depthLimit) note(size, written int64) (lowered bool) {
	if d.budget == 0 || size*stopSublevels <= d.budget {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if size > d.largest/2 {
		d.written = written
	}
	lowered = size > d.largest
	d.largest = max(d.largest, size)
	return lowered
}

// forget notes that the records up to a value of health.written have left L0.
func (d *depthLimit) forget(written int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.written <= written {
		d.largest = 0
	}
}

// sublevels returns the number of sublevels at which commits wait.
func (d *depthLimit) sublevels() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.largest == 0 {
		return stopSublevels
	}
	return max(d.budget/d.largest, minSublevels)
}

// awaitCapacity blocks until Pebble can take a batch of size bytes; see health.waitWhile for failures. A flush and
// a compaction each hold about eight copies of a value. So where memory is scarcest, a batch that is about to cause a
// flush also waits for compactions.
func (s *Store) awaitCapacity(size int, failures int64) error {
	h := s.health
	h.waiters.Add(1)
	defer h.waiters.Add(-1)
	if size < s.memTableBytes/2 || h.stopSublevels.Load() > minSublevels {
		return h.waitWhile(h.isBehind, failures)
	}
	// On a full disk, a compaction is retried without end.
	return h.waitWhile(func() bool { return h.isBehind() || (h.compacting.Load() > 0 && !h.failing.Load()) }, failures)
}

// noteBatch takes the sizes of the batch that is being written and of its largest record.
func (s *Store) noteBatch(size, largest int) {
	written := s.health.written.Load()
	if s.depth.note(int64(largest), written) {
		notify(s.wake)
	}
	// Each batch that waits for its flush becomes another sublevel, and holds an empty memtable. Folds may
	// wait only for a full batch, because Pebble does not flush a small one by itself.
	if size >= s.memTableBytes && s.depth.sublevels() <= ownSublevels {
		s.health.awaited.Store(written)
	}
}

// checkDepth updates the depth of L0 and its limit, and starts a compaction if Pebble would not. Only follow calls it.
func (s *Store) checkDepth() {
	h := s.health
	sublevels := int64(s.db.Metrics().Levels[0].Sublevels)
	h.sublevels.Store(sublevels)
	if s.noCompactions {
		return
	}
	s.depth.forget(h.flushed.Load() - stopSublevels*h.load.limits.batchBytes) // L0 holds about that much at most.
	limit := s.depth.sublevels()
	h.stopSublevels.Store(limit)
	// Pebble decides by the most tables that cover one key. Tables that overlap in a chain add sublevels without
	// raising that number, so Pebble may be idle at any limit.
	if sublevels >= limit && (limit <= ownSublevels || h.compacting.Load() == 0) {
		notify(s.flatten)
	}
}

// flattenLoop empties L0 whenever commits wait for that.
func (s *Store) flattenLoop() {
	for {
		select {
		case <-s.flatten:
		case <-s.health.closing:
			return
		}
		switch err := s.flattenL0(); {
		case errors.Is(err, ErrNoSpace):
			s.health.wait()
		case err != nil:
			return // The store has failed or is closing, which ends the commits' wait too.
		}
		notify(s.wake)
	}
}

// flattenL0 compacts the tables that are in L0 now, if they are too many.
func (s *Store) flattenL0() error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	if int64(s.db.Metrics().Levels[0].Sublevels) < s.depth.sublevels() {
		return nil // The request was made during the last compaction.
	}
	flushed := s.health.flushed.Load()
	levels, err := s.db.SSTables()
	if err != nil {
		return s.health.check(err)
	}
	for _, table := range levels[0] {
		if !slices.ContainsFunc(levels[0], func(t pebble.SSTableInfo) bool { return t.FileNum == table.FileNum }) {
			continue
		}
		// Pebble compacts a range in every level, so a table's whole range could rewrite the database. One key
		// is enough: in L0, Pebble adds all tables that overlap.
		first := table.Smallest.UserKey
		if err := s.compact(first, append(bytes.Clone(first[:split(first)]), 0)); err != nil {
			return err
		}
		if levels, err = s.db.SSTables(); err != nil {
			return s.health.check(err)
		}
	}
	s.depth.forget(flushed)
	return nil
}
