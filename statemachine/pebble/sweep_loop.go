package pebble

import (
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// sweepPause is how long the expired history of a busy engine may wait for a fold. The more commits a fold takes,
	// the more of their versions it leaves out.
	sweepPause = 30 * time.Second
	// idleChecks is how many checks, one every settleInterval, must find an engine's revision unchanged before it is
	// flushed.
	idleChecks = 2
)

// sweeperNotes is what sweepLoop remembers about an engine.
type sweeperNotes struct {
	// sweeping is set while the last fold has left expired history.
	sweeping bool
	// The last unchanged checks have found the engine at revision.
	revision  statemachine.Revision
	unchanged int
}

// sweepLoop does what no commit waits for. It removes expired history, flushes idle engines, and reclaims the space
// of deleted records. Its timer runs only while some of that remains, so an idle store is never woken.
func (s *Store) sweepLoop() {
	var check <-chan time.Time
	for {
		pause := settleInterval
		select {
		case <-s.sweep:
			s.sweepEngines()
		case <-check:
			check = nil
			s.sweepEngines()
			if errors.Is(s.checkEngines(), ErrNoSpace) { // Other errors are as in sweepEngines.
				pause = settleRetry
			}
		case <-s.health.closing:
			return
		}
		if s.health.isClosing() || s.health.err() != nil {
			return
		}
		if check == nil && slices.ContainsFunc(s.holders(), (*Engine).needsCheck) {
			check = time.After(pause)
		}
	}
}

// sweepEngines removes expired history until none is due, or the store closes or has failed.
func (s *Store) sweepEngines() {
	for again := true; again && !s.health.isClosing() && s.health.err() == nil; {
		again = false
		for _, e := range s.open() {
			more, err := false, e.measureIfOutdated()
			if err == nil && (e.notes.sweeping || e.isSweepDue()) {
				_ = s.health.waitWhile(s.health.isDiskBusy, noFailureLimit) // The step reports a failure.
				more, err = e.sweepStep()
			}
			// After any other error the store has stopped, or this engine was closed.
			if errors.Is(err, ErrNoSpace) {
				s.health.wait()
				more = true
			}
			e.notes.sweeping = more
			again = again || more
		}
	}
}

// isSweepDue reports whether the engine has expired history, and little is gained by waiting for more.
func (e *Engine) isSweepDue() bool {
	swept, floor := e.floor()
	if swept.revision >= floor {
		return false
	}
	folded, last := e.held.extent()
	if last.bytes-folded.bytes < uint64(e.store.memTableBytes) || floor+1 >= last.revision {
		return true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Since(e.foldedAt) >= sweepPause
}

// sweepStep removes some expired history. more reports whether some remains.
func (e *Engine) sweepStep() (more bool, err error) {
	if err := e.enter(); err != nil {
		return false, err
	}
	defer e.store.leave()
	return e.fold(0)
}

// isDiskBusy reports whether the sweeper must wait, because it would delay the folds that commits need. Those remove
// history too. The wait ends without further commits.
func (h *health) isDiskBusy() bool {
	// Pebble may keep its current memtable, and half as much in older ones, without flushing them.
	memTable := h.stopBytes / stopMemTables
	if h.load.reaches(loadFolds) || h.isBehind() || h.written.Load()-h.flushed.Load() >= memTable+memTable/2 {
		return true
	}
	stop := h.stopSublevels.Load()
	return h.sublevels.Load() >= stop-stop/3 && h.compacting.Load() > 0
}

// checkEngines is what sweepLoop does on its timer.
func (s *Store) checkEngines() error {
	err := s.flushIdle()
	for _, e := range s.open() {
		err = errors.Join(err, e.settleIfPaused())
	}
	return err
}

// flushIdle flushes the engines whose keys have stopped changing, and those that are closed. That frees their memory,
// and a crash then replays nothing. Other commits don't count, or each renewal of a lease would cause a flush.
func (s *Store) flushIdle() error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	idle := slices.DeleteFunc(s.holders(), func(e *Engine) bool {
		e.notes.unchanged++
		if revision := e.Revision(); revision != e.notes.revision {
			e.notes.revision, e.notes.unchanged = revision, 0
		}
		return e.notes.unchanged < idleChecks || !(e.hasUnflushedKeys() || e.isClosed())
	})
	if len(idle) == 0 {
		return nil
	}
	if err := s.flushEngines(idle, s.health.closing); err != nil {
		return err
	}
	for _, e := range idle {
		if s.retiredAt(e.at) != e { // First, because until then the engine may get another commit.
			continue
		}
		if _, holds := e.held.firstCommit(); !holds {
			s.discard(e)
		}
	}
	return s.refreshDurable(idle)
}

func (e *Engine) hasUnflushedKeys() bool { return uint64(e.Revision()) > e.durableRevision.Load() }

// needsCheck reports whether the sweeper needs its timer for the engine.
func (e *Engine) needsCheck() bool {
	if swept, floor := e.floor(); swept.revision < floor || e.hasUnflushedKeys() {
		return true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.closed || e.needsSettling()
}
