package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// TestAFollowerServesWhoCantReachTheLeader: all other clients are redirected to the leader.
func TestAFollowerServesWhoCantReachTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leader, follower := c.leader("kv")
		ctx := c.context()
		ask := func(handOn bool, group string, verb rpc.Verb, args, result rpc.Message) error {
			return follower.conn.Await(ctx, rpc.Timeouts{}, handOn, group, verb, args, result)
		}
		put, put2 := &rpc.PutArgs{Key: []byte("a"), Value: []byte("1")}, rpc.PutResult{}
		var answer *rpc.Error
		require.ErrorAs(t, ask(false, "kv", rpc.VerbPut, put, &put2), &answer)
		require.Equal(t, rpc.CodeNotLeader, answer.Code)
		require.Equal(t, leader.address, answer.Address)

		require.NoError(t, ask(true, "kv", rpc.VerbPut, put, &put2))
		require.Equal(t, uint64(1), put2.Revision)
		var got rpc.GetResult
		require.NoError(t, ask(true, "kv", rpc.VerbGet, &rpc.GetArgs{Key: []byte("a")}, &got))
		require.Equal(t, []byte("1"), got.Item.Value)
		_, follower = c.leader("log")
		var at rpc.AppendResult
		require.NoError(t, ask(true, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: []byte("m")}, &at))
		require.NotZero(t, at.Position)
		var all rpc.AppendBatchResult
		require.NoError(t, ask(true, "log", rpc.VerbAppendBatch,
			&rpc.AppendBatchArgs{Bodies: []rpc.EntryBody{{Body: []byte("m")}, {Body: []byte("n")}}, Ack: 2}, &all))
		require.Equal(t, rpc.AppendBatchResult{Index: at.Index + 1, Term: at.Term,
			Places: []rpc.EntryPlace{{Position: at.Position + 72, Length: 72},
				{Position: at.Position + 144, Length: 72}}, Ack: 2}, all)
	})
}
