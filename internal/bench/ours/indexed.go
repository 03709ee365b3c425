package ours

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// This file uses only the API of release 0.4, so that it builds as a baseline.

var (
	users        = table.New[int64, indexed.User]("users")
	usersByEmail = table.UniqueIndex(users, "email", func(u indexed.User) string { return u.Email })
	usersByOrg   = table.Index(users, "org", func(u indexed.User) int64 { return u.Org })
)

// PrepareUsers implements indexed.Table.
func (c *cluster) PrepareUsers(ctx context.Context) error {
	return table.Prepare(ctx, c.replica(0), users)
}

// LoadUsers implements indexed.Table.
func (c *cluster) LoadUsers(ctx context.Context, rows []indexed.User) error {
	leader, err := c.calls.store(ctx, 0)
	if err != nil {
		return err
	}
	return kv.Update(ctx, leader, func(tx *kv.Tx) error {
		for _, u := range rows {
			if err := users.Create(tx, u.ID, u); err != nil {
				return err
			}
		}
		return nil
	})
}

// InsertUser implements indexed.Table.
func (c *cluster) InsertUser(ctx context.Context, u indexed.User) error {
	return kv.Update(ctx, c.replica(0), func(tx *kv.Tx) error { return users.Create(tx, u.ID, u) })
}

// QueryUsers implements indexed.Table.
func (c *cluster) QueryUsers(ctx context.Context, org int64) (int, error) {
	return reader{c.replica(0)}.QueryUsers(ctx, org)
}

// CloseFiles implements indexed.Table. It closes the host as a program does, whereas Stop may skip work.
func (c *cluster) CloseFiles(context.Context) error {
	return c.seats[0].local.Swap(nil).host.Close()
}

// OpenFiles implements indexed.Table.
func (c *cluster) OpenFiles(ctx context.Context) error { return c.Start(ctx, 0) }
