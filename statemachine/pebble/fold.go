package pebble

import (
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A fold passes the oldest commits that an engine holds to Pebble, in one batch, and removes expired history on the
// way. What is both written and replaced in the expired part never reaches Pebble (fold_batch.go). What Pebble has of
// that history is deleted (sweep.go).
//
// Folds happen when the engines hold too much (foldLoop), when history has expired or an engine is idle (sweepLoop),
// and for a flush, a checkpoint or a snapshot (foldUpTo).

// allCommits, as the number of a commit, is above every other.
const allCommits = math.MaxUint64

// fold takes the commits up to needed and those whose history has expired, as far as they fit into one batch. more
// reports whether any of that remains. The caller is between Store.enter and leave.
func (e *Engine) fold(needed uint64) (more bool, err error) {
	s := e.store
	s.lockFolds()
	defer s.unlockFolds()
	if err := s.health.err(); err != nil || e.discarded {
		return false, err
	}
	f := e.newFold(needed)
	if !f.remains() {
		return false, nil
	}
	defer f.close()
	if err := s.health.check(f.build()); err != nil {
		return false, err
	}
	if err := e.write(f.batch); err != nil {
		return false, err
	}
	e.mu.Lock()
	e.swept = f.swept
	e.space.noteFold(uint64(f.batch.Count())-f.deletes, f.deletes)
	e.foldedAt = time.Now()
	e.mu.Unlock()
	if f.end != f.start {
		e.held.release(f.end)
		s.health.signal()
	}
	return f.remains(), s.limitReplay(f)
}

// limitReplay starts a flush once the folds in Pebble's memtable stand for an eighth of what may be held. They may
// write so little that they would never fill it. REQUIRES: lockFolds.
func (s *Store) limitReplay(f *fold) error {
	u, limits := &s.unflushed, s.health.load.limits
	u.versions += max(f.end.versions-f.start.versions, uint64(f.end.applied-f.start.applied))
	u.bytes += f.end.bytes - f.start.bytes
	switch {
	case f.batch.Len() >= s.memTableBytes: // Pebble flushes such a batch by itself.
	case u.versions < uint64(limits.versions/8) && u.bytes < uint64(limits.fileBytes/8):
		return nil
	default:
		// A flush that was running already lacks this fold, so the next fold tries again.
		before := s.lastForced()
		if flush, err := s.force(); err != nil || flush.number == before {
			return err
		}
	}
	u.versions, u.bytes = 0, 0
	return nil
}

// lockFolds lets the caller write to Pebble. It is no mutex, because a fold pauses while it has the lock, and a wait
// for a mutex would stop virtual time.
func (s *Store) lockFolds()   { s.folding <- struct{}{} }
func (s *Store) unlockFolds() { <-s.folding }

// write passes a batch to Pebble in key order. Pebble flushes a large batch directly, which costs a fraction of
// inserting each record into its memtable. write never waits for the disk. REQUIRES: lockFolds.
func (e *Engine) write(batch *pebble.Batch) error {
	s := e.store
	sorter := recordSorter{expected: int(batch.Count()), endStep: newPacer(s.health).endStep}
	repr, err := sorter.batch(batch.Reader())
	if err != nil {
		return s.health.check(err)
	}
	s.health.written.Add(int64(len(repr)))
	s.noteBatch(len(repr), sorter.largest)
	sorted := s.db.NewBatch()
	defer func() { _ = sorted.Close() }()
	err = sorted.SetRepr(repr)
	if err == nil {
		err = sorted.Commit(pebble.NoSync)
	}
	e.unmeasured.Add(int64(len(repr)))
	s.generation.Add(1)
	return s.health.check(err)
}

// foldUpTo passes the commits up to one to Pebble. If Pebble has too much to flush, it waits for that as
// Store.flush does. On a full disk it goes on if the store holds little, so that a snapshot can still be read.
// Commits wait then, so this can't repeat. The caller is between Store.enter and leave.
func (e *Engine) foldUpTo(commit uint64, stop <-chan struct{}) error {
	h := e.store.health
	h.waiters.Add(1)
	defer h.waiters.Add(-1)
	_, last := e.held.extent()
	commit = min(commit, last.commit)
	for {
		if folded, _ := e.held.extent(); folded.commit >= commit {
			return h.err()
		}
		if h.awaitsFlush() {
			err := e.store.flush(stop)
			isSmall := h.load.pageBytes.Load()+h.load.fileBytes.Load() <= 2*h.load.limits.pageBytes
			if err != nil && !(isSmall && errors.Is(err, ErrNoSpace)) {
				return err
			}
		}
		if _, err := e.fold(commit); err != nil {
			return err
		}
	}
}

// admit blocks a commit while the engines hold too much, or L0 is too deep.
func (s *Store) admit() error {
	s.foldIfLoaded()
	return s.health.waitWhile(s.health.stopsCommits, noFailureLimit)
}

func (s *Store) foldIfLoaded() {
	s.health.load.exceedsCache.Store(s.cache.hasEvicted.Load())
	if s.health.load.reaches(loadFolds) {
		notify(s.loaded)
	}
}

// foldLoop folds while the engines hold too much, so that commits don't have to wait for that.
func (s *Store) foldLoop() {
	for {
		select {
		case <-s.loaded:
		case <-s.health.closing:
			return
		}
		for s.health.load.reaches(loadFolds) {
			if s.health.retryRead(s.foldOldest) != nil {
				break // The store has failed or is stopping, which ends the commits' wait too.
			}
		}
	}
}

// foldOldest waits until Pebble can take a batch, and folds the engine that holds the oldest commit. That order also
// frees the spill files, which engines share.
func (s *Store) foldOldest() error {
	if err := s.awaitCapacity(s.health.load.batchLimit(), noFailureLimit); err != nil {
		return err
	}
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	var oldest *Engine
	first := uint64(allCommits)
	for _, e := range s.holders() {
		if commit, holds := e.held.firstCommit(); holds && commit < first {
			oldest, first = e, commit
		}
	}
	if oldest == nil {
		return nil
	}
	needed := uint64(allCommits)
	if _, floor := oldest.floor(); oldest.held.isPartlyExpired(floor) {
		needed = first // The rest may expire too before it has to go.
	}
	_, err := oldest.fold(needed)
	return err
}

// holders returns the engines that may hold commits: the open ones and the retired ones.
func (s *Store) holders() []*Engine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Values(s.engines)), maps.Values(s.retired))
}

// firstCommit returns the number of the oldest held commit.
func (h *held) firstCommit() (commit uint64, holds bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if len(h.marks) == 0 {
		return 0, false
	}
	return h.marks[0].first, true
}

// isPartlyExpired reports whether the history of at least a quarter of the held commits has expired.
func (h *held) isPartlyExpired(floor statemachine.Revision) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.marks) > 0 && h.folded.revision < floor && h.marks[len(h.marks)/4].revision <= floor
}

// discard forgets a closed engine. What it still holds is lost.
func (s *Store) discard(e *Engine) {
	s.lockFolds()
	e.discarded = true
	e.held.discard()
	s.unlockFolds()
	s.health.signal()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retired[e.at] == e {
		delete(s.retired, e.at)
	}
}
