package etcd

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// transfer does a load.Transfer with etcd's software transactional memory.
func transfer(ctx context.Context, c *clientv3.Client, op *load.Op) (load.Done, error) {
	_, err := concurrency.NewSTM(c, func(stm concurrency.STM) error {
		for i, delta := range [...]int64{-1, 1} {
			key := string(op.Keys[i])
			stm.Put(key, string(load.AddToBalance([]byte(stm.Get(key)), delta)))
		}
		return nil
	}, concurrency.WithIsolation(concurrency.Serializable), concurrency.WithAbortContext(ctx))
	return load.Done{Items: 2, Bytes: 2 * load.BalanceBytes}, err
}
