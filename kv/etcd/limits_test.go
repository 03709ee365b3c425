package etcd

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// openLimited opens a node with the smallest memory budget, and returns its etcd port.
func openLimited(t *testing.T, limits Limits) (c pb.KVClient, address string) {
	cluster := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Groups[0].SegmentSize = 16 << 20
		opts.Frontends = []kv.Frontend{
			server.Frontend(server.PortOptions{Client: "127.0.0.1:0", MemoryBudget: budget.MinBytes}),
			Frontend(PortOptions{Address: "127.0.0.1:0", Limits: limits}),
		}
	}})
	cluster.SetLeader(0)
	address = cluster.Host(0).Addr("etcd")
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return pb.NewKVClient(conn), address
}

func txnOfPuts(n int) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for i := range n {
		r.Success = append(r.Success, putOp(&pb.PutRequest{Key: fmt.Appendf(nil, "k%d", i)}))
	}
	return r
}

func TestRequestsUpToTheLimitsAreServed(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ set, want Limits }{
		{Limits{}, Limits{128, 1536 << 10}},
		{Limits{1, minRequestBytes}, Limits{1, minRequestBytes}},
		{Limits{kvlimit.MaxOps, kvlimit.MaxValueBytes}, Limits{kvlimit.MaxOps, kvlimit.MaxValueBytes}},
	} {
		ctx, ops, size := t.Context(), test.want.MaxTxnOps, test.want.MaxRequestBytes
		c, address := openLimited(t, test.set)
		_, err := c.Txn(ctx, txnOfPuts(ops))
		require.NoError(t, err)
		_, err = c.Txn(ctx, txnOfPuts(ops+1))
		require.ErrorIs(t, err, rpctypes.ErrGRPCTooManyOps)
		_, err = c.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{nestedOp(txnOfPuts(ops + 1))}})
		require.ErrorIs(t, err, rpctypes.ErrGRPCTooManyOps)

		put := func(size int) *pb.PutRequest { return &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size-1)} }
		_, err = c.Put(ctx, put(size))
		require.NoError(t, err)
		_, err = c.Put(ctx, put(size+1))
		require.ErrorIs(t, err, rpctypes.ErrGRPCRequestTooLarge)
		_, err = c.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{putOp(put(size))}})
		require.ErrorIs(t, err, rpctypes.ErrGRPCRequestTooLarge)
		_, err = c.Put(ctx, put(size+512<<10+1))
		require.Equal(t, codes.ResourceExhausted, status.Code(err))

		body, err := protojson.Marshal(put(size))
		require.NoError(t, err)
		response, err := http.Post("http://"+address+"/v3/kv/put", "application/json", bytes.NewReader(body))
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, http.StatusOK, response.StatusCode)
	}
}

func TestLimitsOutOfRangeAreRefused(t *testing.T) {
	t.Parallel()
	store := kvtest.New(t, 1).Store(0)
	host := store.Host().Options()
	const fitting = 1<<20/4 - 8<<10 // The store has segments of 1 MiB.
	for limits, want := range map[Limits]string{
		{MaxTxnOps: -1}:                              "MaxTxnOps is -1, expected 1 to 16384",
		{MaxTxnOps: kvlimit.MaxOps + 1}:              "MaxTxnOps is 16385",
		{MaxRequestBytes: 1023}:                      "MaxRequestBytes is 1023, expected 1024 to 4186112",
		{MaxRequestBytes: kvlimit.MaxValueBytes + 1}: "MaxRequestBytes is 4186113",
		{MaxRequestBytes: fitting + 1}:               fmt.Sprint("segment size allows at most ", fitting),
	} {
		_, err := New(Options{Store: store, Limits: limits})
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, Frontend(PortOptions{Limits: limits}).Validate(host), want)
	}
}
