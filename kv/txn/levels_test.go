package txn_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// withReplica runs test on three nodes. Node 0 leads, and node 2 has applied a put of "old" to the key "a".
func withReplica(t *testing.T, test func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		require.NoError(t, errorOf(cluster.Store(2).Put(ctx, b("a"), b("old"))))
		test(t, ctx, cluster)
	})
}

func TestReadAtKeepsItsLevelAfterACompaction(t *testing.T) {
	withReplica(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		store := cluster.Store(2)
		var seen []string
		require.NoError(t, txn.ReadAt(ctx, store, model.Local, func(tx *txn.Tx) error {
			seen = append(seen, valueIn(tx, "a"))
			if len(seen) == 1 {
				require.NoError(t, errorOf(store.Put(ctx, b("a"), b("new"))))
				require.NoError(t, store.Compact(ctx, tx.Revision()+1))
				cluster.Isolate(2)
			}
			return errorOf(tx.Count(model.RangeOptions{}))
		}))
		require.Equal(t, []string{"old", "new"}, seen)
	})
}

// outdated serves local gets from another replica, as a client may.
type outdated struct {
	model.DB
	replica model.DB
}

func (o *outdated) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	if opts.Level == model.Local {
		return o.replica.GetWith(ctx, key, opts)
	}
	return o.DB.GetWith(ctx, key, opts)
}

func TestReadAtChecksItsConditionsWithAQuorum(t *testing.T) {
	withReplica(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		cluster.Isolate(2)
		require.NoError(t, errorOf(cluster.Store(0).Put(ctx, b("a"), b("new"))))
		var seen string
		read := func(db model.DB, required string) error {
			return txn.ReadAt(ctx, db, model.Local, func(tx *txn.Tx) error {
				seen = valueIn(tx, "a")
				tx.Require(model.Value(b("a")).Equals(b(required)))
				return nil
			})
		}
		db := &outdated{DB: cluster.Store(0), replica: cluster.Store(2)}
		require.ErrorIs(t, read(db, "old"), txn.ErrConditionFailed)
		require.NoError(t, read(db, "new"))
		require.Equal(t, "new", seen)
		require.Error(t, read(cluster.Store(2), "old"))
	})
}

func TestReadAtReportsWhatALocalReadRefuses(t *testing.T) {
	withReplica(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		stopped := cluster.Store(2)
		cluster.Stop(2)
		err := txn.ReadAt(ctx, stopped, model.Local, func(tx *txn.Tx) error { return errorOf(tx.Get(b("a"))) })
		require.ErrorIs(t, err, kv.ErrClosed)
	})
}
