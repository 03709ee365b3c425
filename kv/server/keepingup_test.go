package server_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/testcluster"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/node"
)

// withNodeLackingASnapshot calls test with a connection to a follower that has no space for the
// snapshot that it needs.
func withNodeLackingASnapshot(t *testing.T, restart bool, test func(context.Context, *testing.T, *rpc.Conn)) {
	opts := testcluster.Options{Nodes: 3, Seed: 1, Store: node.GroupOptions{ImageEveryBytes: 1 << 16, KeepBytes: 1}}
	testcluster.Run(t, opts, func(t *testing.T, c *testcluster.Cluster) {
		time.Sleep(5 * time.Second) // for the election
		leader := c.Leader(testcluster.StoreGroup)
		follower := (leader + 1) % c.Size()
		c.Isolate(follower)
		for range 100 {
			_, err := c.Node(leader).Store.Put(t.Context(), b("k"), make([]byte, 8<<10))
			require.NoError(t, err)
			time.Sleep(100 * time.Millisecond)
		}
		if restart {
			c.Stop(follower)
			c.Start(follower)
		}
		c.FillDisk(follower)
		c.Heal()
		time.Sleep(15 * time.Second) // until the peers have reconnected
		require.Equal(t, c.ID(leader), c.Node(follower).Store.Group().Role().Leader)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		test(ctx, t, connectTo(t, c, follower))
	})
}

// After a start a node catches up before it serves a write, as it may not have heard of users yet.
func TestANodeThatCannotCatchUpSendsWritesElsewhere(t *testing.T) {
	withNodeLackingASnapshot(t, true, func(ctx context.Context, t *testing.T, conn *rpc.Conn) {
		var answer *rpc.Error
		err := conn.Call(ctx, testcluster.StoreGroup, rpc.VerbPut, &rpc.PutArgs{Key: b("k")}, &rpc.PutResult{})
		require.ErrorAs(t, err, &answer)
		require.Equal(t, rpc.CodeUnavailable, answer.Code, "%v", err)
	})
}

// A node answers a write that it has forwarded only once it has applied the entry itself.
func TestANodeThatIsBehindForwardsNoWrite(t *testing.T) {
	withNodeLackingASnapshot(t, false, func(ctx context.Context, t *testing.T, conn *rpc.Conn) {
		var answer *rpc.Error
		args := &rpc.PutArgs{Key: b("k")}
		err := conn.Await(ctx, rpc.Timeouts{}, true, testcluster.StoreGroup, rpc.VerbPut, args, &rpc.PutResult{})
		require.ErrorAs(t, err, &answer)
		require.Equal(t, rpc.CodeUnavailable, answer.Code, "%v", err)
	})
}
