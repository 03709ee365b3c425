package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A step of sweeping is one small batch. It ends with the block that takes it to sweepChanges records or
// sweepBytes.
const sweepChanges, sweepBytes = 1024, 64 << 10

// sweepPoint is how far history has been removed: up to a revision, and the first changes of the next one.
// Only the revision is stored, because the blocks of those changes are removed with them.
type sweepPoint struct {
	revision statemachine.Revision
	changes  uint32
}

// sweepLoop removes history that compaction has hidden and that no reader needs. It only removes
// versions that were replaced or deleted at or below the floor, and a floor is never above what is
// compacted or pinned.
func (s *Store) sweepLoop() {
	var settle <-chan time.Time // nil while no engine needs settling
	for {
		pause := settleInterval
		select {
		case <-s.sweep:
			s.sweepEngines()
		case <-settle:
			settle = nil
			for _, e := range s.open() {
				if errors.Is(e.settleIfPaused(), ErrNoSpace) { // Other errors are as in sweepEngines.
					pause = settleRetry
				}
			}
		case <-s.health.closing:
			return
		}
		if s.health.isClosing() || s.health.err() != nil {
			return
		}
		if settle == nil && slices.ContainsFunc(s.open(), (*Engine).unsettled) {
			settle = time.After(pause)
		}
	}
}

// sweepEngines sweeps until there is nothing left to remove, or the store closes or has failed.
func (s *Store) sweepEngines() {
	s.health.sweepDue.Store(s.health.committed.Load())
	for again := true; again && !s.health.isClosing() && s.health.err() == nil; {
		again = false
		for _, e := range s.open() {
			more, err := false, e.measureIfOutdated()
			if err == nil {
				s.health.awaitSweep()
				more, err = e.sweepStep()
			}
			// After any other error the store has stopped, or this engine was closed.
			if errors.Is(err, ErrNoSpace) {
				s.health.wait()
				more = true
			}
			again = again || more
		}
	}
}

// awaitSweep blocks the sweeper while the disk is busy. It is much faster than a flush, so it would take all the
// room in which commits wait for the disk, and stop them. It still gets its share; see chargeSweep.
func (h *health) awaitSweep() {
	if !h.isDiskBusy() {
		h.sweepDue.Store(h.committed.Load())
		return
	}
	blocked := func() bool { return h.committed.Load() < h.sweepDue.Load() && h.isDiskBusy() }
	_ = h.waitWhile(blocked, noFailureLimit) // The next step reports a failure.
}

// chargeSweep accounts for a step of size bytes, which count as committed too. While the disk is busy, the next
// step waits until others have committed half as much. A delete is no larger than the record that it removes,
// so the sweeper may remove history at least twice as fast as any writer adds it.
func (h *health) chargeSweep(size int64) { h.sweepDue.Add(size + size/2) }

// isDiskBusy reports whether a flush is due, or a compaction that commits may soon have to wait for. Either ends
// without further commits, so the sweeper can wait for it in an idle store.
func (h *health) isDiskBusy() bool {
	// Pebble may keep its current memtable, and half as much in older ones, without flushing them.
	memTable := h.stopBytes / stopMemTables
	if h.flushed.Load() < h.filled.Load() || h.drained.Load()-h.flushed.Load() >= memTable+memTable/2 {
		return true
	}
	stop := h.stopSublevels.Load()
	return h.sublevels.Load() >= stop-stop/3 && h.compacting.Load() > 0
}

// sweepStep sweeps some blocks. more reports whether others remain.
func (e *Engine) sweepStep() (more bool, err error) {
	e.sweeping.Lock()
	defer e.sweeping.Unlock()
	swept, floor := e.floor()
	if swept.revision >= floor {
		return false, nil
	}
	batch, reached, err := e.sweepBatch(swept, floor)
	if err != nil {
		return false, err
	}
	defer func() { _ = batch.Close() }()
	if _, err := e.commit(batch, 0, noFailureLimit); err != nil {
		return false, err
	}
	e.store.health.chargeSweep(int64(len(batch.Reader())))
	e.mu.Lock()
	e.swept = reached
	e.space.noteSweep(e.added.Swap(0), uint64(batch.Count()-1)) // all but the record of reached
	e.mu.Unlock()
	return reached.revision < floor, nil
}

// sweepBatch builds the batch that removes all or part of the history in (swept, floor], and
// returns the point that it reaches.
func (e *Engine) sweepBatch(swept sweepPoint, floor statemachine.Revision) (*pebble.Batch, sweepPoint, error) {
	s := e.store
	if err := e.enter(); err != nil {
		return nil, sweepPoint{}, err
	}
	defer s.leave()
	if err := e.drainUpTo(floor); err != nil {
		return nil, sweepPoint{}, err
	}
	iter, err := s.db.NewIter(&pebble.IterOptions{
		LowerBound: e.ns.blockKey(swept.revision+1, swept.changes), UpperBound: e.ns.table(tableBlocks + 1),
	})
	if err != nil {
		return nil, sweepPoint{}, s.health.check(err)
	}
	w := sweepWriter{ns: e.ns, batch: s.db.NewBatch(), swept: swept.revision, floor: floor}
	reached := sweepPoint{revision: floor}
	for ok := iter.First(); ok && err == nil; ok = iter.Next() {
		var last change
		if last, err = w.block(iter); err != nil || last.rev > floor {
			break
		}
		if w.batch.Count() >= sweepChanges || w.batch.Len() >= sweepBytes {
			reached = sweepPoint{last.rev - 1, last.sub + 1} // The revision may continue in the next block.
			break
		}
	}
	if closeErr := iter.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = w.batch.Set(e.ns.table(tableSwept), appendSwept(nil, reached.revision), nil)
	}
	if err = s.health.check(err); err != nil {
		_ = w.batch.Close()
		return nil, sweepPoint{}, err
	}
	return w.batch, reached, nil
}

// sweepWriter removes the versions that the changes in blocks have made unreadable.
type sweepWriter struct {
	ns           namespace
	batch        *pebble.Batch
	swept, floor statemachine.Revision
	scratch      []byte
}

// block sweeps the block at an iterator's position, and returns the last change that it has read.
func (w *sweepWriter) block(iter *pebble.Iterator) (last change, err error) {
	record, err := iter.ValueAndErr()
	if err != nil {
		return change{}, err
	}
	block, err := readBlock(record)
	for ok := true; err == nil; {
		var c change
		if c, ok, err = block.next(); err != nil || !ok {
			break
		}
		last = c
		if c.rev > w.floor {
			return last, nil
		}
		if c.rev > w.swept {
			err = w.change(c)
		}
	}
	if err != nil {
		return change{}, fmt.Errorf("key %s: %w", formattedKey(iter.Key()), err)
	}
	return last, w.batch.Delete(iter.Key(), nil)
}

// change removes the version that a change replaced, and the tombstone that a delete left.
func (w *sweepWriter) change(c change) error {
	if c.replaced != 0 {
		w.scratch = w.ns.appendVersionKey(w.scratch[:0], c.key, c.replaced)
		if err := w.batch.Delete(w.scratch, nil); err != nil {
			return err
		}
	}
	if !c.deleted {
		return nil
	}
	w.scratch = w.ns.appendVersionKey(w.scratch[:0], c.key, c.rev)
	return w.batch.Delete(w.scratch, nil)
}

func appendSwept(dst []byte, rev statemachine.Revision) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(rev))
}

// readSwept reads the revision up to which history has been swept.
func (ns namespace) readSwept(iter *pebble.Iterator) (statemachine.Revision, error) {
	key := ns.table(tableSwept)
	if !iter.SeekGE(key) || string(iter.Key()) != string(key) {
		return 0, iter.Error()
	}
	if len(iter.Value()) != 8 {
		return 0, fmt.Errorf("key %s: %w", formattedKey(key), errRecord)
	}
	return statemachine.Revision(binary.BigEndian.Uint64(iter.Value())), nil
}
