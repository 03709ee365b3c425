package ours

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/bench/indexed"
)

// This file uses only the API of release 0.4, so that it builds as a baseline.

var _ indexed.Reader = (*cluster)(nil)

// GetUser implements indexed.Reader.
func (c *cluster) GetUser(ctx context.Context, id int64) (indexed.User, error) {
	return users.On(c.replica(0)).Get(ctx, id)
}

// FindUser implements indexed.Reader.
func (c *cluster) FindUser(ctx context.Context, email string) (indexed.User, error) {
	row, err := usersByEmail.Where(email).First(ctx, c.replica(0))
	return row.Value, err
}

// PageUsers implements indexed.Reader.
func (c *cluster) PageUsers(ctx context.Context, from int64) (int, error) {
	page, _, err := users.Query().From(from).Page(ctx, c.replica(0), indexed.RowsPerPage)
	return len(page), err
}

// CountUsers implements indexed.Reader.
func (c *cluster) CountUsers(ctx context.Context) (int, error) {
	return users.Query().Count(ctx, c.replica(0))
}
