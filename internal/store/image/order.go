package image

import (
	"bytes"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// order checks that a sequence of versions is one that an engine can produce. The writer and the
// reader apply the same rules.
type order struct {
	head           Header
	key            []byte // a copy of the current key
	keys, versions uint64
	// last describes the previous version.
	last struct {
		create, mod statemachine.Revision
		version     uint64
		deleted     bool
	}
}

// check validates the next version and reports whether it is the first of its key.
func (o *order) check(ev *statemachine.Event) (fresh bool, err error) {
	compared := 1
	if o.keys > 0 {
		compared = bytes.Compare(ev.Item.Key, o.key)
	}
	if compared < 0 {
		return false, fmt.Errorf("key %q comes after key %q, expected ascending keys",
			logging.ShortKey(ev.Item.Key), logging.ShortKey(o.key))
	}
	fresh = compared > 0
	if ev.Item.Mod == 0 || ev.Item.Mod > o.head.Revision {
		return false, fmt.Errorf("key %q has a version at revision %d, expected 1 to %d",
			ev.Item.Key, ev.Item.Mod, o.head.Revision)
	}
	if !fresh && (ev.Item.Mod <= o.last.mod || ev.Item.Mod <= o.head.Compacted) {
		return false, fmt.Errorf("key %q has a version at revision %d after one at %d, "+
			"expected ascending ones above the compacted revision %d",
			ev.Item.Key, ev.Item.Mod, o.last.mod, o.head.Compacted)
	}
	if err := o.lineage(ev, fresh); err != nil {
		return false, err
	}
	if fresh {
		o.key = append(o.key[:0], ev.Item.Key...)
		o.keys++
	}
	o.versions++
	o.last.create = ev.Item.Create
	o.last.mod = ev.Item.Mod
	o.last.version = ev.Item.Version
	o.last.deleted = ev.Deleted
	return fresh, nil
}

// lineage checks a version against the previous one: a put's counters must follow from it, and a
// delete must have something to delete.
func (o *order) lineage(ev *statemachine.Event, fresh bool) error {
	item := &ev.Item
	if ev.Deleted {
		if fresh || o.last.deleted {
			return fmt.Errorf("key %q is deleted at revision %d, but does not exist",
				logging.ShortKey(item.Key), item.Mod)
		}
		return nil
	}
	// A key's first version continues one that was compacted away only if it is itself at or below the
	// compacted revision.
	born := item.Mod > o.head.Compacted
	create, version := item.Mod, uint64(1)
	if !fresh && !o.last.deleted {
		born, create, version = true, o.last.create, o.last.version+1
	}
	if born && (item.Create != create || item.Version != version) {
		return fmt.Errorf("key %q at revision %d has create %d and version %d, expected %d and %d",
			item.Key, item.Mod, item.Create, item.Version, create, version)
	}
	if item.Create == 0 || item.Create > item.Mod || item.Version == 0 ||
		(item.Version == 1) != (item.Create == item.Mod) {
		return fmt.Errorf("key %q at revision %d can't have create %d and version %d",
			item.Key, item.Mod, item.Create, item.Version)
	}
	return nil
}
