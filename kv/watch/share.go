package watch

import "github.com/ledgerkv/ledgerkv/kv/model"

// ShareWindow makes the memory for the newest changes a part of an allowance that many hubs share. The hub reports
// each change in the size of that memory to the function that join returns. When release is called, the hub drops the
// changes that all its watchers have read, and then the oldest ones until at most keep bytes are left. Call
// ShareWindow at most once, before [Hub.Watch].
//
// ShareWindow is exported for LedgerKV's own packages. Applications don't need it.
func (h *Hub) ShareWindow(join func(release func(keep int64)) (add func(bytes int64))) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addToPool = join(h.release)
}

// OldestCursor returns the lowest [Watcher.Cursor] of the watchers that have changes to read, or 0 if there is none.
// It leaves out those that are further behind than the hub's own limit for the newest changes. The others don't need
// the [History], unless [Hub.ShareWindow] takes their changes away. So it should keep that revision.
//
// OldestCursor is exported for LedgerKV's own packages. Applications don't need it.
func (h *Hub) OldestCursor() model.Revision {
	h.mu.Lock()
	defer h.mu.Unlock()
	if oldest := h.oldestCursorAbove(h.window.ownFloor); oldest <= h.revision {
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
