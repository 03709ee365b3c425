package restorer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
)

// This file decides whether a single restored store may run its jobs.

// pausing returns the commands that pause or resume a group which is restored from an archive.
func (l *Loader) pausing(
	ctx context.Context, r request, from *archive.Catalog, source catalog.Source, floor model.Revision, isStore bool,
) ([][]byte, error) {
	switch {
	case !isStore:
		return nil, nil
	case r.Resume: // The archived store may itself be paused.
		return [][]byte{kvmachine.AppendDelete(nil, []byte(consumerkeys.StorePausedKey))}, nil
	case r.From == r.Name && !l.rehearses(from):
		return l.pausingAsRestored(ctx, from, source, floor)
	}
	return [][]byte{pauseStore()}, nil
}

// pausingAsRestored pauses a store that a restored cluster loads later, for as long as those that it began with.
func (l *Loader) pausingAsRestored(
	ctx context.Context, from *archive.Catalog, source catalog.Source, floor model.Revision,
) ([][]byte, error) {
	if source.Last.Term >= l.Node.Timeline() {
		return nil, nil // This cluster has written the state, so that has any pause which is due.
	}
	if owner := cmp.Or(from.Lineage...); owner != cmp.Or(l.Node.Lineage()...) {
		return pauseUntilTakeover(owner, floor), nil
	}
	// A trial may own a copy of the archive. Its first store is then still paused.
	first := archiver.FirstStore(from.Series[len(from.Series)-1])
	isDeclared := func(g node.ClusterGroup) bool { return g.Name == first && g.Placement == nil }
	if !slices.ContainsFunc(l.Node.Cluster().Groups, isDeclared) {
		return nil, nil
	}
	db := l.Store(first)
	if db == nil {
		return nil, refusal("group", nil, "this node can't read whether the store %q is paused; use another", first)
	}
	awaited, paused, err := consumerkeys.PauseSource(ctx, db)
	if !paused {
		return nil, err
	}
	return pauseUntilTakeover(awaited, floor), nil
}

// rehearses reports whether the node is a rehearsal, and an archive is that of another cluster, which may be live.
func (l *Loader) rehearses(from *archive.Catalog) bool {
	own := l.Node.Lineage()
	return l.Node.Rehearsal() && !slices.ContainsFunc(from.Lineage, func(id string) bool {
		return slices.Contains(own, id)
	})
}

// beginThen adds commands to those of begin.
func beginThen(begin nodemodel.BeginFunc, commands [][]byte) nodemodel.BeginFunc {
	return func(g node.HeldGroup, now, written time.Time) (nodemodel.FirstCommand, error) {
		first, err := begin(g, now, written)
		return then(first, commands...), err
	}
}
