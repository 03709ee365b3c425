package undo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Store is an embedded store, or a client of a remote one.
type Store interface {
	*kv.Store | *client.Client
}

// cluster is a Store.
type cluster interface {
	model.DB
	LeaseStatus(ctx context.Context, id model.LeaseID) (model.LeaseStatus, error)
	GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error
	// name returns the name of the store's group.
	name() string
	// identify returns the cluster's lineage and the group's ID, as far as they are known.
	identify(ctx context.Context) ([]string, raft.GroupID, error)
	// compareLog fails if the cluster's log contradicts an archive.
	compareLog(ctx context.Context, catalog *archive.Catalog) error
	// openLog holds the store's log until it is closed, and returns how far it is committed.
	openLog(ctx context.Context) (retainedLog, archive.GroupState, error)
}

// retainedLog reads the snapshots and logs that a cluster has on its disks.
type retainedLog interface {
	archive.Source
	OldestSnapshot(ctx context.Context, group string) (*archive.Snapshot, error)
	Close()
}

func clusterOf[S Store](store S) cluster {
	if c, ok := any(store).(*client.Client); ok {
		return remote{c}
	}
	return embedded{any(store).(*kv.Store)}
}

type embedded struct{ *kv.Store }

func (e embedded) name() string { return e.Group().Name() }

func (e embedded) openLog(ctx context.Context) (retainedLog, archive.GroupState, error) {
	view, err := e.View(ctx, kv.GetOptions{})
	if err != nil {
		return nil, archive.GroupState{}, err
	}
	source, state := export.OfReplica(bridge.Group(e.Group()))
	state.Commit = view.Applied()
	return source, state, nil
}

type remote struct{ *client.Client }

func (r remote) name() string { return r.Group() }

func (r remote) openLog(ctx context.Context) (retainedLog, archive.GroupState, error) {
	source := r.Source()
	all, err := source.Describe(ctx)
	i := slices.IndexFunc(all.Groups, func(g archive.GroupState) bool { return g.Name == r.name() })
	switch {
	case errors.Is(err, client.ErrDenied):
		err = fmt.Errorf("the retained log needs the admin right, unlike a revision in the history: %w", err)
	case err != nil:
	case i < 0 || (all.Groups[i].Err == nil && all.Groups[i].Kind != archive.Store):
		err = fmt.Errorf("%w: expected the name of a store, found %q", model.ErrNoGroup, r.name())
	case all.Groups[i].Err == nil:
		return source, all.Groups[i], nil
	default:
		err = all.Groups[i].Err
	}
	source.Close()
	return nil, archive.GroupState{}, err
}
