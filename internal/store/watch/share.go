package watch

import "github.com/ledgerkv/ledgerkv/kv/model"

// Share makes the window a part of a pool, given its method Join. When the pool asks for memory, the hub drops the
// changes that all its watchers have read, and then the oldest ones. Call Share at most once, before [Hub.Watch].
func (h *Hub) Share(join func(release func(keep int64)) (add func(bytes int64))) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addToPool = join(h.release)
}

// OldestCursor returns the lowest [Watcher.Cursor] of the watchers that have changes to read, or 0 if there is none.
// The [History] should keep that revision, in case the pool takes those changes away. OldestCursor leaves out the
// watchers that are further behind than the window's own limit, and those whose next changes the History has lost.
func (h *Hub) OldestCursor() model.Revision {
	compacted := h.history.Oldest() - 1
	h.mu.Lock()
	defer h.mu.Unlock()
	if oldest := h.oldestCursorAbove(max(h.window.ownFloor, compacted)); oldest <= h.revision {
		return oldest
	}
	return 0
}

// oldestCursorAbove returns the first revision above floor at which a watcher has yet to read, or else the next
// revision. REQUIRES: mu.
func (h *Hub) oldestCursorAbove(floor model.Revision) model.Revision {
	oldest := h.revision + 1
	for _, w := range h.watchers {
		if !w.idle && w.next > floor {
			oldest = min(oldest, w.next)
		}
	}
	return oldest
}

func (h *Hub) release(keep int64) {
	h.mu.Lock()
	before := h.window.bytes
	h.window.shed(h.oldestCursorAbove(0), int(min(keep, windowBytes)))
	h.unlockAndReport(before)
}

// unlockAndReport unlocks mu, and tells the pool how the window has changed from its earlier size. The pool may
// then call release, which needs mu.
func (h *Hub) unlockAndReport(before int) {
	change, add := h.window.bytes-before, h.addToPool
	h.mu.Unlock()
	if change != 0 && add != nil {
		add(int64(change))
	}
}
