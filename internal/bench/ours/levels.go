package ours

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/kv"
)

// A baseline of release 0.8 or earlier is built without this file, because its tables have no read levels.

var readLevels = map[indexed.Level]kv.ReadLevel{
	indexed.Linearizable: kv.Linearizable,
	indexed.Recent:       kv.MaxStaleness(indexed.MaxStaleness),
	indexed.Local:        kv.Local,
}

// Follower implements indexed.Replicated.
func (c *cluster) Follower(ctx context.Context, level indexed.Level) (indexed.Replica, error) {
	e, ok := c.calls.(*embedded)
	if !ok {
		return nil, load.ErrUnsupported
	}
	g, err := e.follower(ctx)
	if err != nil {
		return nil, err
	}
	// A linearizable read waits until the follower has applied all earlier writes.
	if _, err := users.Query().First(ctx, g.store); err != nil {
		return nil, err
	}
	return replicaAt{g.store, readLevels[level]}, nil
}

// replicaAt is an indexed.Replica.
type replicaAt struct {
	store *kv.Store
	level kv.ReadLevel
}

func (r replicaAt) GetUser(ctx context.Context, id int64) (indexed.User, error) {
	return users.On(r.store).At(r.level).Get(ctx, id)
}

func (r replicaAt) QueryUsers(ctx context.Context, org int64) (int, error) {
	return countRows(usersByOrg.Where(org).At(r.level).Rows(ctx, r.store))
}
