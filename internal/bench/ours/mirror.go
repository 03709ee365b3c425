package ours

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/mirror"
)

// Mirror loads a mirror of all keys; see load.Mirrorer.
func (c *cluster) Mirror(ctx context.Context) (keys int, release func(), err error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return 0, nil, err
	}
	m := mirror.New(ctx, db, mirror.Options{})
	snapshot, err := m.Snapshot(ctx)
	if err != nil {
		m.Close()
		return 0, nil, err
	}
	return snapshot.Len(), m.Close, nil
}
