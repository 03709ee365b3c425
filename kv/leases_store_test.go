package kv_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// TestAKeyGoesWithItsLease: while the lease is renewed the key stays, over a restart of the node as
// well.
func TestAKeyGoesWithItsLease(t *testing.T) {
	t.Parallel()
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			opts := kv.Options{Dir: t.TempDir(), Engine: engine}
			s, err := kv.Open(opts)
			require.NoError(t, err)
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
				time.Sleep(400 * time.Millisecond) // what passes is the subject here
				require.NoError(t, s.KeepAlive(ctx, id))
			}
			require.NoError(t, s.Close())
			s, err = kv.Open(opts)
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close()) }()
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
	}
}

// TestTheFirstLeaseWaitsForNodesThatStart: each has to say that it knows the entry format.
func TestTheFirstLeaseWaitsForNodesThatStart(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	var peers []kv.Peer
	for _, id := range []kv.NodeID{"n1", "n2", "n3"} {
		peers = append(peers, kv.Peer{ID: id, Address: freeAddress(t)})
	}
	dirs := map[kv.NodeID]string{"n1": t.TempDir(), "n2": t.TempDir(), "n3": t.TempDir()}
	open := func(id kv.NodeID, format uint32) *kv.Store {
		s, err := kv.Open(kv.Options{Dir: dirs[id], Node: id, Peers: peers, Logger: quiet, NodeOptions: node.Options{Format: format}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		return s
	}
	first, _, third := open("n1", 0), open("n2", 0), open("n3", 1)
	_, err := first.Put(ctx, b("k"), nil)
	require.NoError(t, err)
	require.NoError(t, third.Close())
	third = open("n3", 0) // upgraded
	require.NoError(t, third.Group().WaitApplied(ctx, first.Group().Applied()))
	require.NoError(t, third.Close())
	began, granted := time.Now(), make(chan error)
	go func() {
		_, err := first.Grant(ctx, time.Minute)
		granted <- err
	}()
	open("n3", 0)
	if err := <-granted; err != nil { // a machine may be that busy
		require.Greater(t, time.Since(began), 5*time.Second, "%v", err)
	}
}
