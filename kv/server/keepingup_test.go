package server_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"testing/synctest"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// withNodeLackingASnapshot calls test with a connection to a follower that has no space for the
// snapshot that it needs.
func withNodeLackingASnapshot(t *testing.T, restart bool, test func(context.Context, *testing.T, *rpc.Conn)) {
	shortLog := func(i int, opts *kv.HostOptions) {
		smallSegments(i, opts)
		opts.Groups[0].ImageEveryBytes, opts.Groups[0].KeepBytes = 1<<16, 1
	}
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: shortLog})
		leader := c.Leader()
		follower := (leader + 1) % c.Size()
		c.Isolate(follower)
		for range 100 {
			_, err := c.Store(leader).Put(t.Context(), b("k"), make([]byte, 8<<10))
			require.NoError(t, err)
			time.Sleep(100 * time.Millisecond)
		}
		if restart {
			c.Restart(follower)
		}
		c.FillDisk(follower)
		c.Heal()
		time.Sleep(15 * time.Second) // until the peers have reconnected
		require.Equal(t, c.ID(leader), c.Store(follower).Group().Role().Leader)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		test(ctx, t, connectTo(t, c, follower))
	})
}

// After a start a node catches up before it serves a write, as it may not have heard of users yet.
func TestANodeThatCannotCatchUpSendsWritesElsewhere(t *testing.T) {
	withNodeLackingASnapshot(t, true, func(ctx context.Context, t *testing.T, conn *rpc.Conn) {
		var answer *rpc.Error
		err := conn.Call(ctx, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("k")}, &rpc.PutResult{})
		require.ErrorAs(t, err, &answer)
		require.Equal(t, rpc.CodeUnavailable, answer.Code, "%v", err)
	})
}

// A node answers a write that it has forwarded only once it has applied the entry itself.
func TestANodeThatIsBehindForwardsNoWrite(t *testing.T) {
	withNodeLackingASnapshot(t, false, func(ctx context.Context, t *testing.T, conn *rpc.Conn) {
		var answer *rpc.Error
		args := &rpc.PutArgs{Key: b("k")}
		err := conn.Await(ctx, rpc.Timeouts{}, true, "kv", rpc.VerbPut, args, &rpc.PutResult{})
		require.ErrorAs(t, err, &answer)
		require.Equal(t, rpc.CodeUnavailable, answer.Code, "%v", err)
	})
}
