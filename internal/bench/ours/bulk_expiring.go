package ours

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var expiringKinds = []load.Kind{load.BulkExpiring}

// LoadExpiringRows implements load.ExpiringLoader.
func (c *cluster) LoadExpiringRows(ctx context.Context, n int, deadline func() time.Time) (int, error) {
	db, err := c.calls.store(ctx, 0)
	if err != nil {
		return 0, err
	}
	expiry := func(string, account) table.PutOptions { return table.PutOptions{Deadline: deadline()} }
	return accounts.On(db).LoadWith(ctx, loadedAccounts(n), expiry, table.BulkOptions{})
}
