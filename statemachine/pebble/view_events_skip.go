package pebble

import (
	"bytes"
	"cmp"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// SkipEvents gives up on a range with more than maxSkipKeys keys. It also reports failure once it has passed more than
// maxSkipSteps records, such as Pebble's tombstones, so that its caller does not repeat that.
const maxSkipKeys, maxSkipSteps = 64, 4096

// SkipEvents returns the first revision from since on that has changed a key in [from, to), or else the one after the
// view's. It looks at the versions of those keys, so other keys' changes cost nothing. If that is too much work, it
// returns since and false.
func (v *view) SkipEvents(
	since statemachine.Revision, from, to []byte,
) (next statemachine.Revision, ok bool, err error) {
	if err := v.enter(); err != nil {
		return since, false, err
	}
	defer v.leave()
	if since <= v.state.compacted { // Above that revision, every change has a version, even a delete.
		return since, false, statemachine.ErrCompacted
	}
	// The held versions come first: a fold may move them to Pebble meanwhile, but nothing moves back.
	keys := keyRange{from, to}
	next, ok = v.engine.held.firstChange(keys, since)
	if folded, _ := v.engine.held.extent(); ok && since <= folded.revision {
		var stored statemachine.Revision
		stored, ok, err = v.engine.firstStoredChange(keys, since)
		next = min(next, stored)
	}
	if err := cmp.Or(v.engine.store.health.check(err), v.usable()); err != nil || !ok {
		return since, false, err
	}
	return min(next, v.revision+1), true, nil
}

// firstChange returns the lowest revision from since on among the held versions of some keys, or else newest. ok is
// false if the keys are too many.
func (h *held) firstChange(keys keyRange, since statemachine.Revision) (first statemachine.Revision, ok bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	first, left := newest, maxSkipKeys
	if set := h.keys.sets[heldVersions]; set != nil {
		set.Ascend(keys.from, func(key []byte, number uint32) bool {
			if keys.endsBy(key) {
				return false
			}
			first = min(first, h.versions.oldestSince(h.keys.latest[number], since))
			left--
			return left >= 0
		})
	}
	return first, left >= 0
}

// oldestSince returns the revision of a key's oldest held version from since on, or else newest. after is as for
// append.
func (l *versionList) oldestSince(after uint64, since statemachine.Revision) statemachine.Revision {
	found := newest
	for n, held := after-1, after > l.first; held && l.slot(n).revision() >= since; n, held = l.previous(n) {
		if oldest := n - uint64(l.slot(n).oldest); oldest >= l.first && l.slot(oldest).revision() >= since {
			n = oldest
		}
		found = l.slot(n).revision()
	}
	return found
}

// firstStoredChange is held.firstChange for what Pebble has.
func (e *Engine) firstStoredChange(
	keys keyRange, since statemachine.Revision,
) (first statemachine.Revision, ok bool, err error) {
	if keys.endsBy(keys.from) {
		return newest, true, nil
	}
	bounds := pebble.IterOptions{LowerBound: e.ns.appendPrefix(nil, keys.from), UpperBound: e.upper}
	if keys.to != nil {
		bounds.UpperBound = e.ns.appendPrefix(nil, keys.to)
	}
	e.store.blocks.noteRead(tableBlockBytes)
	iter, err := e.store.db.NewIter(&bounds)
	if err != nil {
		return 0, false, err
	}
	first, left := newest, maxSkipKeys
	for valid := iter.First(); valid && left >= 0; left-- {
		prefix, mod := splitVersionKey(iter.Key())
		// A key's newest version comes first, so the oldest of interest is just before the revision since-1.
		if mod >= since {
			if !iter.SeekLT(appendSuffix(bytes.Clone(prefix), since-1)) {
				left = -1
				break
			}
			_, mod = splitVersionKey(iter.Key())
			first = min(first, mod)
		}
		valid = iter.NextPrefix()
	}
	steps := iter.Stats().ForwardStepCount[pebble.InternalIterCall]
	return first, left >= 0 && steps <= maxSkipSteps, iter.Close()
}
