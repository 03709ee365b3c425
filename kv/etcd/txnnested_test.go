package etcd

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestOnlyTheNestedBranchThatRunsCounts(t *testing.T) {
	t.Parallel()
	c, _ := openLimited(t, Limits{})
	run := func(ops ...*pb.RequestOp) (*pb.TxnResponse, error) {
		return c.Txn(t.Context(), &pb.TxnRequest{Success: ops})
	}
	put := func(key string) *pb.RequestOp { return putOp(&pb.PutRequest{Key: []byte(key)}) }
	del := func(from, to string) *pb.RequestOp {
		r := &pb.DeleteRangeRequest{Key: []byte(from), RangeEnd: []byte(to), PrevKv: true}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	ifExists := func(key string, op *pb.RequestOp) *pb.RequestOp {
		exists := &pb.Compare{Key: []byte(key), Target: pb.Compare_VERSION, Result: pb.Compare_GREATER}
		return nestedOp(&pb.TxnRequest{Compare: []*pb.Compare{exists}, Success: []*pb.RequestOp{op}})
	}
	for key, left := range map[string]int{"a": 1, "missing": 3} {
		_, err := run(put("a"), put("b"), put("c"))
		require.NoError(t, err)
		r, err := run(ifExists("c", ifExists(key, del("a", "c"))), del("a", "z"))
		require.NoError(t, err)
		require.EqualValues(t, left, r.Responses[1].GetResponseDeleteRange().Deleted)
		require.Len(t, r.Responses[1].GetResponseDeleteRange().PrevKvs, left)
	}

	_, err := c.Compact(t.Context(), &pb.CompactionRequest{Revision: 4})
	require.NoError(t, err)
	old := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key, Revision: 2}}}
	_, err = run(put("a"), ifExists("a", old))
	require.NoError(t, err)
	_, err = run(put("b"), ifExists("a", old))
	require.ErrorIs(t, err, rpctypes.ErrGRPCCompacted)
	r, err := run(del("a", "z"))
	require.NoError(t, err)
	require.EqualValues(t, 1, r.Responses[0].GetResponseDeleteRange().Deleted, "the refused put wrote nothing")
}
