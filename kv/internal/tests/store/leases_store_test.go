package store_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// TestAKeyGoesWithItsLease: while the lease is renewed the key stays, over a restart of the node as
// well.
func TestAKeyGoesWithItsLease(t *testing.T) {
	t.Parallel()
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, c := hosttest.Context(t), kvtest.NewWith(t, 1, kvtest.Options{Engine: engine})
				s := c.Store(0)
				list, err := s.Leases(ctx)
				require.NoError(t, err)
				require.Empty(t, list)
				require.ErrorIs(t, s.KeepAlive(ctx, 7), kv.ErrLeaseNotFound)
				require.ErrorIs(t, s.Revoke(ctx, 7), kv.ErrLeaseNotFound)

				id, err := s.Grant(ctx, time.Second)
				require.NoError(t, err)
				require.ErrorIs(t, s.GrantID(ctx, id, time.Second), kv.ErrLeaseExists)
				_, err = s.PutWith(ctx, b("member"), nil, kv.PutOptions{Lease: id})
				require.NoError(t, err)
				for range 4 {
					time.Sleep(400 * time.Millisecond)
					require.NoError(t, s.KeepAlive(ctx, id))
				}
				hosttest.Stop(t, c, 0)
				c.Restart(0)
				s = c.Store(0)
				defer hosttest.Stop(t, c, 0)
				status, err := s.LeaseStatus(ctx, id)
				require.NoError(t, err)
				require.Equal(t, [][]byte{b("member")}, status.Keys)
				require.Equal(t, time.Second, status.TTL)

				require.Eventually(t, func() bool {
					_, err := s.Get(ctx, b("member"))
					return err != nil
				}, 30*time.Second, 10*time.Millisecond)
				require.ErrorIs(t, s.KeepAlive(ctx, id), kv.ErrLeaseNotFound)
				_, err = s.PutWith(ctx, b("member"), nil, kv.PutOptions{Lease: id})
				require.ErrorIs(t, err, kv.ErrLeaseNotFound)
			})
		})
	}
}
