package pebble

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// cut keeps the unversioned records of one commit readable. Until Pebble has that commit, no fold goes past it.
// From then on, the cut pins Pebble's state. held.mu guards it.
type cut struct {
	mark
	// A lasting cut pins with a snapshot, which keeps no files. Any other has an iterator, because closing a snapshot
	// waits for Pebble's manifest, and so for the disk.
	lasting  bool
	snapshot *pebble.Snapshot
	iter     *pebble.Iterator
	err      error
}

func (c *cut) pin(db *pebble.DB) {
	if c.lasting {
		c.snapshot = db.NewSnapshot()
	} else {
		c.iter, c.err = db.NewIter(nil)
	}
}

// openCut returns a cut at the last commit. The caller must close it.
func (h *held) openCut(lasting bool) *cut {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &cut{mark: h.last(), lasting: lasting}
	if len(h.marks) == 0 {
		c.pin(h.store.db)
	} else {
		h.cuts = append(h.cuts, c)
	}
	return c
}

// iterate opens an iterator over Pebble that has no commit after the cut.
func (h *held) iterate(c *cut, opts *pebble.IterOptions) (*pebble.Iterator, error) {
	h.mu.RLock() // The fold after the cut can't begin before the cut is pinned, which needs the lock.
	defer h.mu.RUnlock()
	switch {
	case c.err != nil:
		return nil, c.err
	case c.snapshot != nil:
		return c.snapshot.NewIter(opts)
	case c.iter != nil:
		return c.iter.Clone(pebble.CloneOptions{IterOptions: opts})
	}
	return h.store.db.NewIter(opts)
}

func (h *held) closeCut(c *cut) error {
	h.mu.Lock()
	h.cuts = slices.DeleteFunc(h.cuts, func(x *cut) bool { return x == c })
	h.mu.Unlock()
	switch {
	case c.snapshot != nil:
		return c.snapshot.Close()
	case c.iter != nil:
		return c.iter.Close()
	}
	return nil
}
