package admission

import (
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file keeps the node file and the cluster file safe while a founder restores its cluster (Options.Restore).

// MarkLoading keeps other nodes away, and makes the next start discard the logs.
func (gate *Gate) MarkLoading() (*rebuild.Dir, error) {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	if !gate.isEmpty() {
		return nil, errors.New("a cluster has added this node meanwhile")
	}
	gate.loading.Store(true)
	err := gate.editIdentity(func(id *Identity) { id.restoring = true })
	return &rebuild.Dir{FS: n.Opts.FS, Path: n.Opts.Dir, ID: gate.stored.file()}, err
}

// IsLoading reports whether a backup is being written to the open replicas.
func (gate *Gate) IsLoading() bool { return gate.loading.Load() }

// EndLoading lets other nodes connect again, once the restored replicas run.
func (gate *Gate) EndLoading() { gate.loading.Store(false) }

// discardLoaded empties a directory in which a founder's restore was interrupted.
func (gate *Gate) discardLoaded() error {
	n := gate.node
	if !gate.stored.restoring {
		return nil
	}
	d := rebuild.Dir{FS: n.Opts.FS, Path: n.Opts.Dir}
	if err := errors.Join(d.FS.RemoveAll(path.Join(d.Path, identity.FileName)), d.RemoveGroups()); err != nil {
		return fmt.Errorf("node: discarding an interrupted restore: %w", err)
	}
	return gate.editIdentity(func(id *Identity) {
		id.restoring = false
		id.Groups = nil
	})
}

// PublishLoaded writes the cluster file and then the node file, which is the commit point.
func (gate *Gate) PublishLoaded(timeline raft.Term, parent *identity.File, unopened []model.HeldGroup) error {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	next := *gate.stored
	next.restoring = false
	next.Timeline = timeline
	for _, g := range unopened {
		next = *next.withGroup(g)
		next.needsCatalog = true
	}
	d := rebuild.Dir{FS: n.Opts.FS, Path: n.Opts.Dir, ID: next.file()}
	f, err := d.BeginCluster(parent, next.Timeline, false)
	if err == nil {
		err = gate.editIdentity(func(id *Identity) { *id = next })
	}
	if err != nil {
		return err
	}
	gate.Term.Store(uint64(next.Timeline))
	gate.timeline.undecided.Store(false)
	gate.File.Store(f)
	return nil
}

// FormerPeers returns the addresses in the settings of the node that began the timeline. They must not be modified.
func (gate *Gate) FormerPeers() []string { return gate.timeline.formerPeers }

// MayHaveRival reports whether this node began its timeline, and no other has joined it.
func (gate *Gate) MayHaveRival() bool {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	_, queries := n.Links.Transport.(transport.Querier)
	switch {
	case !queries || n.Opts.Manual || len(gate.timeline.formerPeers) == 0:
		return false // It can't ask, or has nobody to ask.
	case !gate.IsBound() || n.Rehearsal():
		return false // It has no cluster that is meant to replace the lost one.
	case len(gate.stored.Pins) > 0 || n.Runs.RemembersPeers():
		return false // A cluster that has grown never yields.
	}
	return gate.Superseded.Load() == nil
}
