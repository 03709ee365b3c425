package server_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func TestQuotasAreChargedToTheCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read,write,lease *")
		grant := func(id uint64) *rpc.GrantArgs { return &rpc.GrantArgs{Lease: id, TTL: time.Hour} }

		call[rpc.ChangeAccessResult](c, root, "kv", rpc.VerbChangeAccess, toAccess(
			access.SetUserQuota(access.UserQuota{User: "alice", MaxLeases: 1, WriteRate: 10}),
			access.SetQuota(access.Quota{Prefix: []byte("slow/"), Rate: 1})))
		listed := call[rpc.AccessResult](c, root, "kv", rpc.VerbAccess, &rpc.AccessArgs{})
		isUserQuota := func(r rpc.AccessRecord) bool { return access.Kind(r.Kind) == kvop.AccessUserQuota }
		require.True(t, slices.ContainsFunc(listed.Records, isUserQuota))

		call[rpc.Empty](c, root, "kv", rpc.VerbGrant, grant(2))
		call[rpc.Empty](c, alice, "kv", rpc.VerbGrant, grant(3))
		require.Equal(t, rpc.CodeQuota, refused(c, alice, "kv", rpc.VerbGrant, grant(4)).Code)

		for _, user := range []*testNode{root, alice} {
			call[rpc.RangeResult](c, user, "kv", rpc.VerbRange, &rpc.RangeArgs{})
		}

		put := &rpc.PutArgs{Key: []byte("k"), Value: make([]byte, 10_000)}
		call[rpc.PutResult](c, root, "kv", rpc.VerbPut, put)
		call[rpc.AppendResult](c, alice, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: put.Value})
		require.Equal(t, rpc.CodeBusy, refused(c, alice, "kv", rpc.VerbPut, put).Code)
		call[rpc.GetResult](c, alice, "kv", rpc.VerbGet, &rpc.GetArgs{Key: put.Key})
		call[rpc.PutResult](c, root, "kv", rpc.VerbPut, put)
	})
}

func TestWatchesAreCountedUntilTheyEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		root, alice := c.addUsers(c.nodes[0], "read,write kv")
		call[rpc.ChangeAccessResult](c, root, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUserQuota(access.UserQuota{User: "alice", MaxWatches: 1})))
		call[rpc.PutResult](c, root, "kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte("k")})
		watch := func(n *testNode) error {
			stream, err := n.conn.Stream(c.context(), "kv", rpc.VerbWatch, &rpc.WatchArgs{Revision: 1})
			if err != nil {
				return err
			}
			return stream.Next(c.context(), &rpc.WatchPart{})
		}
		other := c.as(c.nodes[0], "alice")
		require.NoError(t, watch(root))
		require.NoError(t, watch(alice))
		require.ErrorContains(t, watch(other), "the user alice may have 1 watches")
		alice.conn.Close()
		require.Eventually(t, func() bool { return watch(other) == nil }, patience, 10*time.Millisecond)
	})
}
