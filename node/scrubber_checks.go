package node

import (
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// errScrubLater is returned by a check that is to be repeated in a later tick.
var errScrubLater = errors.New("the file is being written")

// replicaChecks makes the checks of the files on which a replica depends. Scrubber.
type replicaChecks struct{ r *replica }

// forScope returns the function that begins a pass over one of the replica's scopes.
func (c *replicaChecks) forScope(scope scrubScope) func() []scrubCheck {
	switch scope := scope.(type) {
	case GroupID:
		return c.ownFiles
	case statemachine.Scrubber:
		return func() []scrubCheck { return []scrubCheck{scope.Scrub()} }
	}
	n := c.r.node // the target outlives the replica
	return func() []scrubCheck { return []scrubCheck{once(n.identity.checkNodeFile), once(n.checkJournal)} }
}

// once makes a check that ends after one call of f, not counting calls that could not read.
func once(f scrubCheck) scrubCheck {
	done := false
	return func() (int, error) {
		if done {
			return 0, nil
		}
		n, err := f()
		done = !errors.Is(err, ledger.ErrNoSpace) && !errors.Is(err, errScrubLater)
		return n, err
	}
}

func (ni *nodeIdentity) checkNodeFile() (int, error) {
	n := ni.node
	id, err := ReadIdentity(n.opts.FS, n.opts.Dir)
	if err == nil && id.Directory != n.directory {
		err = fmt.Errorf("node: %s belongs to the directory %v, expected %v",
			path.Join(n.opts.Dir, datadir.NodeFile), id.Directory, n.directory)
	}
	return 0, err
}

func (n *Node) checkJournal() (int, error) {
	read, err := n.files.Check()
	if errors.Is(err, journal.ErrBusy) {
		return read, errScrubLater
	}
	return read, datadir.AsLedgerCorruption(err)
}

// ownFiles returns the checks of the replica's own files.
func (c *replicaChecks) ownFiles() (checks []scrubCheck) {
	if store := c.r.snapshots.store; store != nil {
		for _, meta := range store.List() {
			checks = append(checks, c.checkSnapshot(meta))
		}
		checks = append(checks, once(c.checkSnapshotList))
	}
	// A factory that can't be compared has no scope of its own.
	if f, ok := c.r.opts.Factory.(statemachine.Scrubber); ok && len(scopesOf(&c.r.opts)) == 2 {
		checks = append(checks, f.Scrub())
	}
	return append(checks, c.r.ledger.FullScrubber().Next)
}

// checkSnapshot reads a snapshot, a chunk at a time. It opens the snapshot for each chunk, so that
// a slow pass doesn't keep it from being removed.
func (c *replicaChecks) checkSnapshot(meta snapshot.Meta) scrubCheck {
	if meta.Checkpoint {
		return c.r.snapshots.store.ScrubCheckpoint(meta)
	}
	store, next := c.r.snapshots.store, uint32(0)
	return func() (int, error) {
		if next == max(meta.Chunks, 1) || !store.Has(meta) {
			return 0, nil
		}
		var chunk snapshot.Chunk
		reader, err := store.Open(meta)
		if err == nil {
			defer reader.Close()
			if meta.Chunks > 0 {
				chunk, err = reader.Chunk(next)
			}
		}
		switch {
		case errors.Is(err, snapshot.ErrNoSpace):
			return 0, err
		case !store.Has(meta): // it was removed, or found bad, which checkSnapshotList reports
			return 0, nil
		case err != nil:
			next = max(meta.Chunks, 1)
			return 0, err
		}
		next++
		return max(len(chunk.Data), 1), nil
	}
}

// checkSnapshotList reports the snapshots that are known to be bad, and fails if none is left from
// which the log continues. If the newest one is affected, it asks for a new one.
func (c *replicaChecks) checkSnapshotList() (n int, err error) {
	store, base, newest := c.r.snapshots.store, c.r.ledger.BaseID().Index, c.r.snapshots.newest().index
	bad := store.Damaged()
	for _, err := range bad {
		c.r.node.scrubber.damage.note(c.r.opts.ID, err)
	}
	if len(store.Problems()) > 0 {
		c.r.node.snapshots.runOnLoop(c.r.machines.removeDamagedSnapshots)
	}
	good, _ := store.Newest()
	if good.Base.ID.Index < max(base, newest) || c.r.needsOwnCopy() {
		c.r.snapshots.wanted.Store(true)
		c.r.node.applier.work.add(c.r)
	}
	if good.Base.ID.Index < base && len(bad) == 0 {
		return 0, fmt.Errorf("node: %s has no snapshot at or above entry %d, where the log begins", store.Dir(), base)
	}
	return 0, nil
}
