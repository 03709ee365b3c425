package replica

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/scrubber"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// replicaChecks makes the checks of the files on which a replica depends. Scrubber.
type replicaChecks struct{ r *Replica }

// forScope returns the function that begins a pass over one of the replica's scopes.
func (c *replicaChecks) forScope(scope scrubber.Scope) func() []scrubber.Check {
	switch scope := scope.(type) {
	case raft.GroupID:
		return c.ownFiles
	case statemachine.Scrubber:
		return func() []scrubber.Check { return []scrubber.Check{scope.Scrub()} }
	}
	n := c.r.Node // the target outlives the replica
	return func() []scrubber.Check {
		return []scrubber.Check{scrubber.Once(n.records.CheckNodeFile), scrubber.Once(n.checkJournal)}
	}
}

func (n *Runtime) checkJournal() (int, error) {
	read, err := n.files.Check()
	if errors.Is(err, journal.ErrBusy) {
		return read, scrubber.ErrLater
	}
	return read, datadir.AsLedgerCorruption(err)
}

// ownFiles returns the checks of the replica's own files.
func (c *replicaChecks) ownFiles() (checks []scrubber.Check) {
	if store := c.r.snapshots.store; store != nil {
		for _, meta := range store.List() {
			checks = append(checks, c.checkSnapshot(meta))
		}
		checks = append(checks, scrubber.Once(c.checkSnapshotList))
	}
	// A factory that can't be compared has no scope of its own.
	if f, ok := c.r.opts.Factory.(statemachine.Scrubber); ok && len(scopesOf(&c.r.opts)) == 2 {
		checks = append(checks, f.Scrub())
	}
	return append(checks, c.r.Ledger.FullScrubber().Next)
}

// checkSnapshot reads a snapshot, a chunk at a time. It opens the snapshot for each chunk, so that
// a slow pass doesn't keep it from being removed.
func (c *replicaChecks) checkSnapshot(meta snapshot.Meta) scrubber.Check {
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
	store, base, newest := c.r.snapshots.store, c.r.Ledger.BaseID().Index, c.r.snapshots.newest().index
	bad := store.Damaged()
	for _, err := range bad {
		c.r.Node.scrubber.Damage.Note(c.r.opts.ID, err)
	}
	if len(store.Problems()) > 0 {
		c.r.Node.snapshots.tell(removeDamagedSnapshots{c.r})
	}
	good, _ := store.Newest()
	if good.Base.ID.Index < max(base, newest) || c.r.needsOwnCopy() {
		c.r.snapshots.wanted.Store(true)
		c.r.Node.applier.work.add(c.r)
	}
	if good.Base.ID.Index < base && len(bad) == 0 {
		return 0, fmt.Errorf("node: %s has no snapshot at or above entry %d, where the log begins", store.Dir(), base)
	}
	return 0, nil
}

// scopesOf returns the scopes of all files on which a replica depends.
func scopesOf(o *config.GroupOptions) []scrubber.Scope {
	if f, ok := o.Factory.(statemachine.Scrubber); ok && reflect.ValueOf(f).Comparable() {
		return []scrubber.Scope{nil, o.ID, f}
	}
	return []scrubber.Scope{nil, o.ID}
}

// damagedPlaces counts the known damage in the files on which the replica depends. Any goroutine.
func (r *Replica) damagedPlaces() (n int) {
	var snapshots []error
	if store := r.snapshots.store; store != nil {
		snapshots = store.Damaged()
	}
	n = r.Node.scrubber.Damage.Count(scopesOf(&r.opts), r.opts.ID, snapshots)
	if errors.Is(r.roles.load().Err, statemachine.ErrDamaged) {
		n = max(n, 1)
	}
	return n
}

// logDamage counts the damage that reads of a replica's log hit; it is a ledger.DamageObserver.
type logDamage struct{ r *Replica }

// Damaged takes the damage that a read of the log has found.
func (l logDamage) Damaged(err error) {
	if l.r.closing.requested.Load() {
		return
	}
	s := l.r.Node.scrubber
	s.Damage.Note(l.r.opts.ID, err)
	s.Loop.Notify()
}

// scrubbedFiles leads the scrubber to the files of a node's replicas.
type scrubbedFiles struct{ node *Runtime }

// Scopes implements scrubber.Files.
func (f scrubbedFiles) Scopes() iter.Seq2[scrubber.Scope, func() []scrubber.Check] {
	return func(yield func(scrubber.Scope, func() []scrubber.Check) bool) {
		for _, r := range f.node.Replicas() {
			if r.closing.requested.Load() {
				continue
			}
			for _, scope := range scopesOf(&r.opts) {
				if !yield(scope, (&replicaChecks{r}).forScope(scope)) {
					return
				}
			}
		}
	}
}

// Stopped implements scrubber.Files.
func (f scrubbedFiles) Stopped(scope scrubber.Scope) bool {
	id, ofReplica := scope.(raft.GroupID)
	r := f.node.Replica(id)
	return ofReplica && (r == nil || r.Failed())
}

// Damaged logs a fault. For each replica that it affects, it calls the hook and begins a repair.
func (f scrubbedFiles) Damaged(scope scrubber.Scope, err error) {
	n := f.node
	log := n.Opts.Logger
	for _, r := range n.Replicas() {
		if r.closing.requested.Load() {
			continue
		}
		if scope == r.opts.ID {
			log = r.Log
			n.provisioner.work.Add(r) // it writes a damaged sidecar again
		}
		if !slices.Contains(scopesOf(&r.opts), scope) {
			continue
		}
		if h := n.HooksOf(r.opts.ID).Damaged; h != nil {
			h(r.opts.ID, r.opts.Name, err)
		}
		r.repairDamage(err)
	}
	log.Error(`a file is damaged or missing; see "A file is damaged" in docs/operations/recovery.md`, "err", err)
	if scope == nil {
		n.snapshots.repairs.repairOwnFile(err)
	}
}

// scopesOnlyOf returns the scopes that only a closing replica needs.
func (n *Runtime) scopesOnlyOf(r *Replica) []scrubber.Scope {
	unused := scopesOf(&r.opts)[1:] // the first is the node's
	for _, other := range n.Replicas() {
		if !other.closing.requested.Load() {
			used := scopesOf(&other.opts)
			unused = slices.DeleteFunc(unused, func(scope scrubber.Scope) bool { return slices.Contains(used, scope) })
		}
	}
	return unused
}
