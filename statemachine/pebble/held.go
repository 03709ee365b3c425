package pebble

import (
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// held has what an engine has written and Pebble does not have yet. Batches append to it, reads merge it with
// Pebble, and folds (fold.go) remove its oldest commits.
//
// It also has the writes of the open batch. Views don't see those, because their revisions are too new, and folds
// don't, because no mark covers them.
//
// A fold writes to Pebble before it removes anything here. So a read that looks here first, and then uses an iterator
// that has all earlier folds, misses nothing.
type held struct {
	store *Store

	mu sync.RWMutex
	// The versions, in the order of their writing: their records, where to find those, and their keys in order.
	log      heldLog
	versions versionList
	keys     heldKeys
	// revision is that of the last write or commit.
	revision statemachine.Revision

	// folded is the last commit that Pebble has. marks are later ones at which a fold may end. The last commit is
	// always one of these.
	folded mark
	marks  []mark
	// cuts are those that wait for a fold.
	cuts []*cut
	// charged is this engine's part of the store's load, apart from the pages of the log.
	charged heldUsage
}

// mark is a commit.
type mark struct {
	state
	// commit numbers the commits of a store from 1. first is that of the first commit after the previous mark.
	commit, first uint64
	// versions and bytes are where the commit ends in held.versions and held.log.
	versions, bytes uint64
}

// markVersions is the number of versions from which a mark is not moved to the next commit. So small commits need no
// mark each.
const markVersions = 256

// last returns the last commit. REQUIRES: mu.
func (h *held) last() mark {
	if len(h.marks) == 0 {
		return h.folded
	}
	return h.marks[len(h.marks)-1]
}

// extent returns the last commit that Pebble has, and the last of all.
func (h *held) extent() (folded, last mark) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.folded, h.last()
}

// newestRevision returns a revision above which nothing was written, even by the open batch.
func (h *held) newestRevision() statemachine.Revision {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.revision
}

// begin sets the state that Pebble has. REQUIRES: nothing is held.
func (h *held) begin(at state) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.folded.state = at
	h.revision = at.revision
}

// keyHint is what the cache knows of a key: its number in heldKeys when its latest version was written, or 0, and
// the revision of that version.
type keyHint struct {
	number uint32
	mod    statemachine.Revision
}

// add appends a version with its encoded record, and returns the number of its key. Only the writer calls it.
func (h *held) add(
	key []byte, hint keyHint, rev statemachine.Revision, flags heldFlags, record []byte,
) (uint32, error) {
	h.mu.Lock()
	start := h.log.end
	if start-h.folded.bytes+uint64(len(record)) > maxHeldBytes {
		h.mu.Unlock()
		return 0, errBatchTooLarge
	}
	number := hint.number
	// A number may pass to another key once the key's latest version is folded.
	if number == 0 || hint.mod <= h.folded.revision {
		number = h.keys.add(flags.table(), key)
	}
	filled := h.log.append(&h.store.spill, record)
	h.keys.latest[number] = h.versions.append(h.keys.latest[number], rev, flags, h.log.end)
	h.revision = rev
	h.mu.Unlock()
	if filled {
		h.spill(start, start+uint64(len(record)))
	}
	return number, nil
}

// commit makes the versions so far a part of the engine's state.
func (h *held) commit(at state) {
	number := h.store.health.commits.Add(1)
	h.mu.Lock()
	defer h.mu.Unlock()
	m := mark{state: at, commit: number, first: number, versions: h.versions.end, bytes: h.log.end}
	if h.mayMoveLastMark() {
		m.first = h.last().first
		h.marks = h.marks[:len(h.marks)-1]
	}
	h.marks = append(h.marks, m)
	h.revision = at.revision
	h.recharge()
}

// mayMoveLastMark reports whether the last mark covers little, and no cut needs it. REQUIRES: mu.
func (h *held) mayMoveLastMark() bool {
	n := len(h.marks)
	if n == 0 {
		return false
	}
	last, previous := h.marks[n-1], h.folded
	if n > 1 {
		previous = h.marks[n-2]
	}
	if last.versions-previous.versions >= markVersions || last.bytes-previous.bytes >= h.store.spill.pageBytes {
		return false
	}
	return !slices.ContainsFunc(h.cuts, func(c *cut) bool { return c.commit == last.commit })
}

// recharge updates the store's load. REQUIRES: mu.
func (h *held) recharge() {
	last := h.last()
	now := heldUsage{
		versions: int64(last.versions - h.folded.versions),
		entries:  int64(min(last.applied-h.folded.applied, maxHeldBytes)),
		keyBytes: h.keys.bytes,
		engines:  int64(min(len(h.marks), 1)),
	}
	h.store.health.load.change(h.charged, now)
	h.charged = now
}

// release removes the commits up to a mark, which Pebble now has. Only a fold calls it.
func (h *held) release(m mark) {
	h.mu.Lock()
	h.folded = m
	h.marks = slices.DeleteFunc(h.marks, func(x mark) bool { return x.commit <= m.commit })
	h.cuts = slices.DeleteFunc(h.cuts, func(c *cut) bool {
		if c.commit <= m.commit {
			c.pin(h.store.db)
		}
		return c.commit <= m.commit
	})
	versions := h.versions.dropBefore(m.versions, m.bytes)
	pages := h.log.dropBefore(&h.store.spill, m.bytes)
	empty := h.versions.end == m.versions
	if empty {
		h.keys = heldKeys{}
		h.recharge()
	}
	h.mu.Unlock()
	for _, page := range versions {
		page.release()
	}
	for _, page := range pages {
		h.store.spill.release(page)
	}
	if !empty {
		h.pruneKeys()
	}
}

// discard removes everything, as if Pebble had it. REQUIRES: the engine is closed, and the caller may fold.
func (h *held) discard() {
	h.mu.RLock()
	all := h.last()
	all.versions, all.bytes = h.versions.end, h.log.end
	h.mu.RUnlock()
	h.release(all)
}
