package admission

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file reads and writes the cluster file, which binds a directory to its cluster (docs/internals/adr/0015).

// IsBound reports whether the directory belongs to a cluster. Once it does, it always will.
func (gate *Gate) IsBound() bool { return !gate.ClusterFile().ID.IsZero() }

// ExpectedCluster returns Options.ClusterID, or zero if that is not set.
func (gate *Gate) ExpectedCluster() identity.ID { return gate.expected }

// loadCluster reads the cluster file, and completes what a crash has left undone in the node file.
func (gate *Gate) loadCluster() error {
	n := gate.node
	gate.File.Store(&identity.File{Directory: n.Directory()})
	if err := gate.discardLoaded(); err != nil {
		return err
	}
	f, err := identity.Load(n.Opts.FS, n.Opts.Dir, n.Directory())
	if err != nil {
		return fmt.Errorf("node: %w", err)
	}
	if !f.ID.IsZero() && f.Timeline < gate.stored.Timeline { // An older release has recovered the directory.
		d := rebuild.Dir{FS: n.Opts.FS, Path: n.Opts.Dir, ID: gate.stored.file()}
		if f, err = d.BeginCluster(f, gate.stored.Timeline, false); err != nil {
			return fmt.Errorf("node: %w", err)
		}
	}
	gate.expected, _ = identity.Parse(n.Opts.ClusterID)
	alone := len(n.Opts.Peers) == 1 && len(n.Opts.Seeds) == 0 && !gate.Joined()
	switch {
	case f.Stopped != "" && f.Stopped != FencedMark:
		return stoppedError(n.Opts.Dir, f.Stopped)
	case f.ID.IsZero() && gate.stored.needsCatalog:
		return fmt.Errorf(`node: %s has lost its file %s; nothing was changed; `+
			`see docs/operations/recovery.md, "A file is damaged"`,
			n.Opts.Dir, identity.FileName)
	case f.Matches(gate.expected):
	case !f.ID.IsZero():
		return fmt.Errorf("%w: %s belongs to cluster %s, expected %s; nothing was changed",
			config.ErrOtherCluster, n.Opts.Dir, f.ID, gate.expected)
	case alone && len(gate.stored.Pins) == 0:
		return fmt.Errorf("%w: %s has no data of cluster %s, and no seeds to join it through; "+
			"mount the right disk, or restore a backup", config.ErrOtherCluster, n.Opts.Dir, gate.expected)
	}
	gate.File.Store(f)
	if f.Stopped == FencedMark {
		gate.above.Fenced(f.StoppedBy)
	}
	gate.Restarted = len(gate.stored.Groups) > 0
	gate.StartedEmpty = f.ID.IsZero()
	retired := func(g model.HeldGroup) bool { return f.Group(g.ID).Retired != 0 }
	if f.Timeline <= gate.stored.Timeline && !slices.ContainsFunc(gate.stored.Groups, retired) {
		return nil
	}
	return gate.editIdentity(func(id *Identity) {
		id.Timeline = max(id.Timeline, f.Timeline)
		id.Groups = slices.DeleteFunc(slices.Clone(id.Groups), retired)
	})
}

// editCluster durably changes the cluster file. mu is held.
func (gate *Gate) editCluster(edit func(*identity.File)) error {
	n := gate.node
	next := gate.ClusterFile().Clone()
	edit(next)
	if next.Equal(gate.ClusterFile()) {
		return nil
	}
	// An older release would ignore a placement, a tombstone or a stop.
	if (next.HasManagedGroups() || next.Stopped != "") && !gate.stored.needsCatalog {
		if err := gate.editIdentity(func(id *Identity) { id.needsCatalog = true }); err != nil {
			return err
		}
	}
	if err := next.Save(n.Opts.FS, n.Opts.Dir); err != nil {
		return fmt.Errorf("node %s could not write its cluster file: %w", n.ID(), err)
	}
	gate.File.Store(next)
	gate.above.ClusterFileChanged()
	return nil
}

// UpdateCluster durably changes the cluster file. edit gets a copy, and must not call the Gate.
func (gate *Gate) UpdateCluster(edit func(*identity.File)) error {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	return gate.editCluster(edit)
}

// CheckBind returns an error unless the directory belongs, or may belong, to a cluster.
func (gate *Gate) CheckBind(l identity.Lineage) error {
	mine := gate.ClusterFile().ID
	if mine == l.ID || (mine.IsZero() && l.Matches(gate.expected)) {
		return nil
	}
	return fmt.Errorf("%w: node %s expects cluster %s, found %s",
		config.ErrOtherCluster, gate.node.ID(), cmp.Or(mine, gate.expected), l.ID)
}

// bind ties the directory to a cluster for good. mu is held.
func (gate *Gate) bind(l identity.Lineage, timeline raft.Term) error {
	if err := gate.CheckBind(l); err != nil || gate.IsBound() {
		return err
	}
	err := gate.editCluster(func(f *identity.File) {
		f.Lineage = l
		f.Timeline = timeline
	})
	if err == nil {
		gate.node.Opts.Logger.Debug("the directory belongs to a cluster now", "cluster_id", l.ID.String())
	}
	return err
}

// isEmpty reports whether the node has taken part in no cluster. mu is held.
func (gate *Gate) isEmpty() bool { return !gate.IsBound() && (!gate.Admitted() || gate.isBlank()) }

// FencedMark is identity.File.Stopped for a fenced node, and part of the format. A release that knows no fence
// refuses the directory with this reason.
const FencedMark = "its cluster was formed beside an older one"

// BindInTimeline durably ties the directory to a cluster, in the timeline that the node has. It fails as CheckBind
// does.
func (gate *Gate) BindInTimeline(l identity.Lineage) error {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	return gate.bind(l, gate.node.Timeline())
}

// RecordCatalog binds the directory, and writes the bootstrap record to the cluster file.
func (gate *Gate) RecordCatalog(l identity.Lineage, f *catalog.Founding) error {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	if err := gate.CheckBind(l); err != nil { // A handshake may have bound it meanwhile.
		return err
	}
	return gate.editCluster(func(file *identity.File) {
		file.Lineage = l
		file.Timeline = gate.node.Timeline()
		file.Catalog = f
	})
}
