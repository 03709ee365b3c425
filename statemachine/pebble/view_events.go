package pebble

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Events visits the changes from a revision on.
func (v *view) Events(from statemachine.Revision, fn func(statemachine.Event) bool) error {
	return v.SkimEvents(from, func([]byte) bool { return true }, fn)
}

// SkimEvents is like Events, but the item of a key that is not wanted has only Key and Mod, which saves a read.
func (v *view) SkimEvents(
	from statemachine.Revision, wanted func(key []byte) bool, fn func(statemachine.Event) bool,
) error {
	if err := v.enter(); err != nil {
		return err
	}
	defer v.leave()
	if from <= v.state.compacted {
		return statemachine.ErrCompacted
	}
	w := eventWalk{view: v, wanted: wanted, fn: fn, rev: from, points: pointReader{engine: v.engine, scope: v.scope}}
	defer func() { _ = w.points.close() }() // Its reads have returned their errors.
	for !w.ended && w.rev <= v.revision {
		var err error
		if folded, _ := v.engine.held.extent(); w.rev <= folded.revision {
			err = w.stored(min(folded.revision, v.revision))
		} else {
			err = w.held()
		}
		if err != nil {
			return v.engine.store.health.check(err)
		}
		if err := v.usable(); err != nil {
			return err
		}
	}
	return nil
}

// eventWalk visits changes in Pebble's blocks, and then the held ones. A fold can overtake it at any time. Its errors
// are Pebble's and the log's. It ends early if the view is no longer usable.
type eventWalk struct {
	view   *view
	wanted func(key []byte) bool
	fn     func(statemachine.Event) bool
	// The changes before (rev, sub) were visited.
	rev   statemachine.Revision
	sub   uint32
	ended bool
	log   logReader
	// points is not that of the view, because fn may call Get while it uses an event.
	points pointReader
}

func (w *eventWalk) hasVisited(rev statemachine.Revision, sub uint32) bool {
	return rev < w.rev || (rev == w.rev && sub < w.sub)
}

func (w *eventWalk) visit(ev statemachine.Event) {
	w.rev, w.sub = ev.Item.Mod, ev.Sub+1
	w.ended = !w.fn(ev)
}

// stored visits the changes up to a revision that Pebble has.
func (w *eventWalk) stored(last statemachine.Revision) error {
	e := w.view.engine
	e.store.blocks.noteRead(tableBlockBytes)
	iter, err := e.store.db.NewIter(&pebble.IterOptions{
		LowerBound: e.ns.blockKey(w.rev, w.sub), UpperBound: e.ns.table(tableBlocks + 1),
	})
	if err != nil {
		return err
	}
	for more := iter.First(); more; more = more && iter.Next() {
		more, err = w.block(iter, last)
		w.ended = w.ended || w.view.usable() != nil
		more = more && !w.ended
	}
	w.rev, w.sub = last+1, 0
	return cmp.Or(err, iter.Close())
}

// block visits the changes of the block at an iterator's position. more reports whether to continue with the next.
func (w *eventWalk) block(iter *pebble.Iterator, last statemachine.Revision) (more bool, err error) {
	record, err := iter.ValueAndErr()
	if err != nil {
		return false, err
	}
	block, err := readBlock(record)
	for err == nil && !w.ended {
		c, ok, nextErr := block.next()
		if err = nextErr; err != nil {
			break
		}
		if !ok || c.rev > last {
			return !ok, nil
		}
		if w.hasVisited(c.rev, c.sub) {
			continue
		}
		ev := statemachine.Event{Item: statemachine.Item{Key: c.key, Mod: c.rev}, Sub: c.sub, Deleted: c.deleted}
		if !c.deleted && w.wanted(c.key) {
			ev, err = w.version(c)
			if err == nil && (ev.Deleted || ev.Item.Mod != c.rev) {
				err = fmt.Errorf("key %q changed at revision %d, but has no version there: %w",
					logging.ShortKey(c.key), c.rev, errRecord)
			}
			if err != nil {
				return false, err
			}
		}
		w.visit(ev)
	}
	if err != nil {
		err = fmt.Errorf("key %s: %w", formattedKey(bytes.Clone(iter.Key())), err)
	}
	return false, err
}

// version returns the version that a change in a block has written. The cache has it if it is still the key's latest.
func (w *eventWalk) version(c change) (statemachine.Event, error) {
	p, cache := &w.points, w.view.engine.store.cache
	if found := cache.get(cache.keyOf(p.scope, c.key), c.rev, &p.copied); found.whole && found.Item.Mod == c.rev {
		found.Sub = c.sub
		return found.Event, nil
	}
	return p.readStored(c.key, c.rev)
}

// held visits some of the held changes.
func (w *eventWalk) held() error {
	h := &w.view.engine.held
	var batch [maxHeldKeys]heldVersion
	for next := uint64(0); !w.ended && w.view.usable() == nil; {
		versions, ok := h.changes(batch[:0], &next, w.rev, w.view.revision)
		if !ok {
			return nil
		}
		w.ended = len(versions) == 0
		for _, v := range versions {
			if w.ended || v.flags.table() != heldVersions {
				continue
			}
			ev, held, err := w.log.event(h, v)
			if err != nil || !held {
				return err
			}
			if w.hasVisited(v.rev, ev.Sub) {
				continue
			}
			if !ev.Deleted && !w.wanted(ev.Item.Key) {
				ev.Item = statemachine.Item{Key: ev.Item.Key, Mod: v.rev}
			}
			w.visit(ev)
		}
	}
	return nil
}

// changes fills versions with the next ones in [from, last], up to its capacity. It begins at the number *next unless
// that is folded, and advances it. ok is false if Pebble has the revision from by now.
func (h *held) changes(
	versions []heldVersion, next *uint64, from, last statemachine.Revision,
) (_ []heldVersion, ok bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if from <= h.folded.revision {
		return nil, false
	}
	l := &h.versions
	if *next <= l.first {
		*next = l.search(from)
	}
	for ; *next < l.end && len(versions) < cap(versions) && l.slot(*next).revision() <= last; *next++ {
		versions = append(versions, l.at(*next))
	}
	return versions, true
}
