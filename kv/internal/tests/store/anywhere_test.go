package store_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestAnyReplicaTakesWrites: each kind of write returns the same result on a follower as on the
// leader, and a local read there sees it at once.
func TestAnyReplicaTakesWrites(t *testing.T) {
	t.Parallel()
	onThreeNodes(t, nil, func(ctx context.Context, t *testing.T, c threeNodes) {
		for _, s := range c.others {
			local := func(key string) kv.GetResult {
				t.Helper()
				got, err := s.GetWith(ctx, b(key), kv.GetOptions{Level: kv.Local})
				require.NoError(t, err)
				return got
			}
			first, err := s.Put(ctx, b("a"), b("1"))
			require.NoError(t, err)
			require.Equal(t, first, local("a").Item.ModRevision)
			_, err = s.Put(ctx, b("b"), nil)
			require.NoError(t, err)

			swap, err := s.CompareAndSwap(ctx, b("a"), first, b("2"))
			require.NoError(t, err)
			require.True(t, swap.Swapped)
			require.Equal(t, b("2"), local("a").Item.Value)
			swap, err = s.CompareAndSwap(ctx, b("a"), first, b("3"))
			require.NoError(t, err)
			require.Equal(t, local("a").Item, swap.Current)

			done, err := s.Txn(ctx, model.Do(model.Put(b("c"), b("3")), model.Range(model.RangeOptions{})))
			require.NoError(t, err)
			now, err := s.Range(ctx, kv.RangeOptions{Level: kv.Local})
			require.NoError(t, err)
			require.Equal(t, now.Items, done.Results[1].Range.Items)

			deleted, err := s.DeleteRange(ctx, nil, nil)
			require.NoError(t, err)
			require.Equal(t, kv.DeleteResult{Revision: done.Revision + 1, Deleted: 3}, deleted)
			require.NoError(t, s.Compact(ctx, deleted.Revision))

			err = s.Compact(ctx, deleted.Revision+1)
			require.Equal(t, &kv.RevisionError{Asked: deleted.Revision + 1, Bound: deleted.Revision, Err: kv.ErrFutureRevision}, err)
			require.ErrorIs(t, err, kv.ErrFutureRevision)
		}
	})
}

// TestAFollowersWriteWaitsForTheNextLeader: a write is not refused while there is no leader.
func TestAFollowersWriteWaitsForTheNextLeader(t *testing.T) {
	t.Parallel()
	onThreeNodes(t, nil, func(ctx context.Context, t *testing.T, c threeNodes) {
		_, err := c.others[0].Put(ctx, b("a"), b("1"))
		require.NoError(t, err)
		c.Isolate(0)
		for _, s := range c.others { // once they know that the leader is gone
			for role := s.Group().Role(); role.Leader == c.ID(0); {
				role, err = s.Group().AwaitRole(ctx, role.Seq)
				require.NoError(t, err)
			}
		}
		for i, s := range c.others {
			rev, err := s.Put(ctx, b("a"), b("2"))
			require.NoError(t, err)
			require.Equal(t, kv.Revision(2+i), rev)
		}
	})
}

func TestAnyReplicaGrantsLeases(t *testing.T) {
	t.Parallel()
	onThreeNodes(t, nil, func(ctx context.Context, t *testing.T, c threeNodes) {
		id, err := c.others[0].Grant(ctx, time.Minute)
		require.NoError(t, err)
		_, err = c.others[1].PutWith(ctx, b("member"), nil, kv.PutOptions{Lease: id})
		require.NoError(t, err)
		require.NoError(t, c.others[1].KeepAlive(ctx, id))
		require.ErrorIs(t, c.others[1].KeepAlive(ctx, id+1), kv.ErrLeaseNotFound)
		require.NoError(t, c.others[0].Revoke(ctx, id))
		_, err = c.others[0].GetWith(ctx, b("member"), kv.GetOptions{Level: kv.Local})
		require.ErrorIs(t, err, kv.ErrNotFound)
	})
}
