package pebble

import (
	"context"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// The sweeper's deletes free space only once they are flushed and compacted. Further writes cause
// both, but in an idle store they would stay in the memtable. So when the sweeper has removed a
// large part of an engine and then pauses, it flushes the store and compacts that engine's tables.

const (
	// settleInterval is the minimum time for which an engine's sweeping must have paused before that.
	settleInterval = 3 * time.Second
	// settleRetry is the pause after an attempt that found no space.
	settleRetry = time.Minute
	// The store is flushed once one in flushShare of an engine's records is deleted. The tables are
	// compacted if one in compactShare of their records is a delete. Each hides another record, so the
	// compaction then writes no more records than it removes. But those that stay may be much larger, so
	// the engine must also have shrunk by one in flushShare: steady updates never rewrite all tables.
	flushShare   = 8
	compactShare = 4
	// compactMemTables is about the size of the tables that one step of that compaction takes, in memtables.
	compactMemTables = 8
)

// tableUsage is an engine's share of the tables. bytes is before compression, and records includes
// deletes.
type tableUsage struct{ bytes, records, deletes uint64 }

// space tracks an engine's size. Guarded by Engine.mu.
type space struct {
	// tables is the last measurement, if measured is set.
	tables   tableUsage
	measured bool
	// deleted counts the records that were deleted since the engine was last settled. seen is its
	// value at the sweeper's last timer.
	deleted, seen uint64
	// lost is how far the engine's record count is below its peak since its tables were compacted.
	lost uint64
}

// noteFold counts the records that a fold has added and deleted.
func (s *space) noteFold(added, deleted uint64) {
	s.deleted += deleted
	s.lost = max(s.lost+deleted, added) - added
}

// Size estimates the uncompressed size of the engine's records, including compacted history that is
// not removed yet. The second result, settled, is false until the engine's files have first been
// measured in the background. It is also false while the cleanup of compacted history is
// unfinished. Size is safe for concurrent use.
func (e *Engine) Size() (bytes uint64, settled bool) {
	folded, last := e.held.extent()
	e.mu.Lock()
	defer e.mu.Unlock()
	bytes = e.storedSize() + last.bytes - folded.bytes
	return bytes, e.space.measured && e.swept.revision >= e.state.compacted && !e.needsSettling()
}

// storedSize is the part of Size that Pebble has. REQUIRES: mu.
func (e *Engine) storedSize() uint64 { return e.space.tables.bytes + uint64(e.unmeasured.Load()) }

// needsSettling reports whether enough was deleted to be worth a flush. REQUIRES: mu.
func (e *Engine) needsSettling() bool {
	return e.space.deleted > e.space.tables.records/flushShare && e.storedSize() >= uint64(e.store.memTableBytes)
}

// measureIfOutdated measures the tables if that was never done, or if much was written since.
func (e *Engine) measureIfOutdated() error {
	e.mu.Lock()
	current := e.space.measured && e.unmeasured.Load() <= int64(e.space.tables.bytes/4)+2*e.store.health.stopBytes
	e.mu.Unlock()
	if current {
		return nil
	}
	_, err := e.measure()
	return err
}

// measure reads the engine's share of the tables from their properties. Only the sweeper calls it.
func (e *Engine) measure() (usage tableUsage, err error) {
	if err := e.enter(); err != nil {
		return usage, err
	}
	s := e.store
	defer s.leave()
	flushed := max(e.unmeasured.Load()-(s.health.written.Load()-s.health.flushed.Load()), 0)
	levels, err := s.db.SSTables(pebble.WithProperties(), pebble.WithApproximateSpanBytes(),
		pebble.WithKeyRangeFilter(e.ns.table(tableStart), e.ns.table(tableEnd)))
	if err != nil {
		return usage, s.health.check(err)
	}
	for _, t := range slices.Concat(levels...) {
		share, p := min(float64(t.ApproximateSpanBytes)/float64(max(t.Size, 1)), 1), t.Properties
		usage.bytes += uint64(share * float64(p.RawKeySize+p.RawValueSize))
		usage.records += uint64(share * float64(p.NumEntries))
		usage.deletes += uint64(share * float64(p.NumDeletions))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.space.measured { // An earlier process may have ended before it settled the engine.
		e.space.noteFold(0, usage.deletes)
	}
	e.space.tables, e.space.measured = usage, true
	e.unmeasured.Add(-flushed)
	return usage, nil
}

// settleIfPaused reclaims the space of deleted records, if nothing was swept since the last call.
// Only the sweeper calls it.
func (e *Engine) settleIfPaused() error {
	e.mu.Lock()
	deleted, lost := e.space.deleted, e.space.lost
	due := e.needsSettling() && deleted == e.space.seen
	e.space.seen = deleted
	e.mu.Unlock()
	if !due {
		return nil
	}
	if err := e.flushStored(); err != nil {
		return err
	}
	usage, err := e.measure()
	shrunk := usage.deletes > usage.records/compactShare && lost > usage.records/flushShare
	if err == nil && shrunk && !e.store.noCompactions {
		if err = e.compactTables(); err == nil {
			lost = 0
			_, err = e.measure()
		}
	}
	if err == nil {
		e.mu.Lock()
		e.space.deleted, e.space.seen, e.space.lost = e.space.deleted-deleted, 0, lost
		e.mu.Unlock()
	}
	return err
}

// compactTables compacts the engine's tables. It blocks until that is done or the store closes.
//
// It works in steps, because only one compaction runs at a time, and commits stop if L0 waits too long for its turn.
func (e *Engine) compactTables() error {
	if err := e.enter(); err != nil {
		return err
	}
	s := e.store
	defer s.leave()
	first, last := e.ns.table(tableStart), e.ns.table(tableEnd)
	levels, err := s.db.SSTables(pebble.WithKeyRangeFilter(first, last))
	if err != nil {
		return s.health.check(err)
	}
	tables := slices.Concat(levels...)
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	var size uint64
	for _, t := range tables {
		next := t.Smallest.UserKey
		if size >= compactMemTables*uint64(s.memTableBytes) && compare(first, next) < 0 && compare(next, last) < 0 {
			if err := s.compact(first, next); err != nil {
				return err
			}
			first, size = next, 0
		}
		size += t.Size
	}
	return s.compact(first, last)
}

// compact compacts a range of keys in every level. The caller is one of s.loops, between enter and leave.
func (s *Store) compact(first, last []byte) error {
	s.health.waiters.Add(1)
	defer s.health.waiters.Add(-1)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s.loops.Go(func() {
		select {
		case <-s.health.closing:
			// Pebble keeps a compaction that it has picked even if that is cancelled, and panics when
			// it starts it. So no more may start. This scheduler can be unregistered again by Close.
			s.compactions.Unregister()
			cancel()
		case <-ctx.Done():
		}
	})
	err := s.db.Compact(ctx, first, last, false)
	if s.health.isClosing() { // Being cancelled is no failure of the store.
		return err
	}
	return s.health.check(err)
}
