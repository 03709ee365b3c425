package ours

import (
	"context"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/kv"
)

// This file uses only the API of release 0.4, so that it builds as a baseline.

// Reader implements indexed.Readable.
func (c *cluster) Reader() indexed.Reader { return reader{c.replica(0)} }

// ReplaceUsers implements indexed.Readable.
func (c *cluster) ReplaceUsers(ctx context.Context, rows []indexed.User) error {
	return kv.Update(ctx, c.replica(0), func(tx *kv.Tx) error {
		for _, u := range rows {
			users.Put(tx, u.ID, u)
		}
		return nil
	})
}

// reader is an indexed.Reader.
type reader struct{ db kv.DB }

func (r reader) GetUser(ctx context.Context, id int64) (indexed.User, error) {
	return users.On(r.db).Get(ctx, id)
}

func (r reader) QueryUsers(ctx context.Context, org int64) (int, error) {
	return countRows(usersByOrg.All(ctx, r.db, org))
}

func (r reader) FindUser(ctx context.Context, email string) (indexed.User, error) {
	row, err := usersByEmail.Where(email).First(ctx, r.db)
	return row.Value, err
}

func (r reader) PageUsers(ctx context.Context, from int64) (int, error) {
	page, _, err := users.Query().From(from).Page(ctx, r.db, indexed.RowsPerPage)
	return len(page), err
}

func (r reader) PageByOrg(ctx context.Context, from int64) (int, error) {
	page, _, err := usersByOrg.Query().From(from).Page(ctx, r.db, indexed.RowsPerPage)
	return len(page), err
}

func (r reader) CountUsers(ctx context.Context) (int, error) { return users.Query().Count(ctx, r.db) }

func (r reader) CountByOrg(ctx context.Context, from, to int64) (int, error) {
	return usersByOrg.Query().From(from).To(to).Count(ctx, r.db)
}

func countRows[T any](rows iter.Seq2[T, error]) (found int, _ error) {
	for _, err := range rows {
		if err != nil {
			return found, err
		}
		found++
	}
	return found, nil
}
