package ours

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv"
)

// transfer does a load.Transfer.
func (c *cluster) transfer(ctx context.Context, op *load.Op) (load.Done, error) {
	db, err := c.calls.store(ctx, op.Worker)
	if err != nil {
		return load.Done{}, err
	}
	return load.Done{Items: 2, Bytes: 2 * load.BalanceBytes}, kv.Update(ctx, db, func(tx *kv.Tx) error {
		for i, delta := range [...]int64{-1, 1} {
			account, err := tx.Get(op.Keys[i])
			if err != nil {
				return err
			}
			tx.Put(op.Keys[i], load.AddToBalance(account.Value, delta))
		}
		return nil
	})
}
