package pebble

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler runs one of Pebble's compactions at a time, and starts the next when one ends. Pebble's
// default scheduler wakes an idle process ten times a second, and can't be stopped before Close.
type scheduler struct {
	db pebble.DBForCompaction
	// granting is held during calls of db. Pebble's locks come after it, and mu after those.
	granting sync.Mutex

	mu sync.Mutex
	// busy is set while a compaction runs or is being started.
	busy bool
	// refused is set if TrySchedule has refused a compaction that was not offered the slot since.
	refused bool
	stopped bool
}

// install sets Pebble's option CompactionScheduler.
func (s *scheduler) install(option any) { setOption[pebble.CompactionScheduler](option, s) }

func (s *scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister returns once no further compaction can start. It is idempotent.
func (s *scheduler) Unregister() {
	s.granting.Lock()
	defer s.granting.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
}

// TrySchedule takes the slot if it is free. Otherwise Pebble waits for a call of its Schedule, and
// does not ask again until one has returned false.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy || s.stopped {
		s.refused = true
		return false, nil
	}
	s.busy = true
	return true, s
}

// Done passes the slot of a finished compaction on, or frees it.
func (s *scheduler) Done() {
	s.granting.Lock()
	defer s.granting.Unlock()
	for first := true; s.keepSlot(first); first = false {
		if s.db.Schedule(s) {
			return
		}
	}
}

// keepSlot reports whether to offer the slot to Pebble, and frees it otherwise. An offer is repeated
// if a compaction was refused during the last one.
func (s *scheduler) keepSlot(first bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy = !s.stopped && (first || s.refused)
	s.refused = false
	return s.busy
}

func (*scheduler) UpdateGetAllowedWithoutPermission()                {}
func (*scheduler) Started()                                          {}
func (*scheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (*scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
