package pebble

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// follow checks after each flush what has become durable, and how far compactions are behind. It is
// the store's first goroutine.
func (s *Store) follow() {
	defer s.loops.Done()
	for {
		select {
		case <-s.wake:
		case <-s.health.closing:
			return
		}
		if s.enter() != nil {
			return
		}
		s.checkDepth()
		// Pebble reports a compaction just before it hides the old files from new iterators. It does both under a
		// lock that checkDepth has waited for, so no iterator of the next epoch holds those files.
		s.idle.clear()
		s.health.signal()
		_ = s.refreshDurable(s.open()) // the next flush retries; a fatal error fails the next commit
		s.leave()
	}
}

// refreshDurable reads the durable index of the given engines. The iterator sees only flushed
// tables. Those hold a consistent state as of some commit, because memtables are flushed whole and
// in order.
func (s *Store) refreshDurable(engines []*Engine) error {
	iter, err := s.db.NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
	if err != nil {
		return s.health.check(err)
	}
	for _, e := range engines {
		var at state
		if at, _, err = e.ns.readState(iter); err != nil {
			break
		}
		raise(&e.durable, uint64(at.applied))
		raise(&e.durableRevision, uint64(at.revision))
	}
	return s.health.check(cmp.Or(err, iter.Close()))
}

// raise raises a number. It never lowers it, whatever the order of concurrent calls.
func raise(number *atomic.Uint64, to uint64) {
	for {
		at := number.Load()
		if to <= at || number.CompareAndSwap(at, to) {
			return
		}
	}
}

// Durable returns a lower bound for what [Engine.Applied] would return after a crash and restart.
// The result may take a moment to reflect a background flush.
func (e *Engine) Durable() statemachine.Index { return statemachine.Index(e.durable.Load()) }

// Flush makes all batches that were committed before the call durable, and updates the result of
// [Engine.Durable]. It blocks on disk I/O, and may be called from any goroutine. After ErrNoSpace
// the engine remains usable, and Flush can be retried. After statemachine.ErrFailed or
// statemachine.ErrClosed, the engine is unusable.
func (e *Engine) Flush() error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.store.leave()
	s := e.store
	// The engines that hold little come along. Otherwise a node that closes would flush Pebble once for each.
	engines := slices.DeleteFunc(s.holders(), func(other *Engine) bool {
		folded, last := other.held.extent()
		return other != e && last.bytes-folded.bytes > uint64(s.memTableBytes/8)
	})
	if err := s.flushEngines(engines, s.health.closing); err != nil {
		return err
	}
	return s.refreshDurable([]*Engine{e})
}

// flushStored is Flush for what Pebble has. The history of the held commits may still expire before it gets there.
func (e *Engine) flushStored() error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.store.leave()
	if err := e.store.flush(e.store.health.closing); err != nil {
		return err
	}
	return e.store.refreshDurable([]*Engine{e})
}

// flushEngines makes the earlier commits of some engines durable. See flush for stop.
func (s *Store) flushEngines(engines []*Engine, stop <-chan struct{}) error {
	for _, e := range engines {
		if err := e.foldUpTo(allCommits, stop); err != nil {
			return err
		}
	}
	return s.flush(stop)
}

// forced is an explicitly requested flush.
type forced struct {
	number uint64
	done   <-chan struct{}
	// failures is the count of out-of-space failures when the flush began. A higher count means
	// that it has failed and is being retried, which callers are told immediately.
	failures int64
}

// flush flushes what Pebble has. It returns early if the disk is full, the store has failed, or
// stop is closed.
func (s *Store) flush(stop <-chan struct{}) error {
	s.health.waiters.Add(1)
	defer s.health.waiters.Add(-1)
	before := s.lastForced() // flushes up to this number may lack some of the commits
	for {
		f, err := s.force()
		if err == nil {
			err = s.await(f, stop)
		}
		if err != nil || f.number > before {
			return err
		}
	}
}

func (s *Store) lastForced() uint64 {
	s.forcing.Lock()
	defer s.forcing.Unlock()
	return s.forced.number
}

// force returns the flush in progress, or starts one. Only one runs at a time: each takes a
// memtable, and on a full disk they would pile up until Pebble blocks the next request.
func (s *Store) force() (forced, error) {
	s.forcing.Lock()
	defer s.forcing.Unlock()
	if s.forced.done != nil {
		select {
		case <-s.forced.done:
		default:
			return s.forced, nil
		}
	}
	if err := s.health.err(); err != nil {
		return forced{}, err
	}
	failures := s.health.failures.Load()
	done, err := s.db.AsyncFlush()
	if err != nil {
		return forced{}, s.health.check(err)
	}
	s.forced = forced{number: s.forced.number + 1, done: done, failures: failures}
	return s.forced, nil
}

// await waits until a flush completes, or fails for lack of space.
func (s *Store) await(f forced, stop <-chan struct{}) error {
	h := s.health
	for {
		changed := h.watch()
		if err := h.err(); err != nil {
			return err
		}
		select {
		case <-f.done:
			return nil
		default:
		}
		if h.failures.Load() > f.failures {
			return h.lastShortage()
		}
		select {
		case <-f.done:
		case <-changed:
		case <-stop:
			return statemachine.ErrClosed
		}
	}
}
