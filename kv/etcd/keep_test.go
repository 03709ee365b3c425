package etcd

import (
	"io"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func putOp(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

func nestedOp(r *pb.TxnRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}
}

func TestIgnoreValueAndLease(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	alice := p.as("alice")
	ctx, c, lease := alice.ctx, pb.NewKVClient(alice.grpc), int64(alice.grant("a/key"))
	watch, err := pb.NewWatchClient(alice.grpc).Watch(ctx)
	require.NoError(t, err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}
	require.NoError(t, watch.Send(&pb.WatchRequest{RequestUnion: create}))
	_, err = watch.Recv()
	require.NoError(t, err)

	for _, step := range []struct {
		put   *pb.PutRequest
		lease int64
	}{
		{&pb.PutRequest{Key: key, Value: []byte("value"), IgnoreLease: true}, lease},
		{&pb.PutRequest{Key: key, IgnoreValue: true, IgnoreLease: true}, lease},
		{&pb.PutRequest{Key: key, IgnoreValue: true}, 0},
		{&pb.PutRequest{Key: key, IgnoreValue: true, Lease: lease}, lease},
	} {
		inner := &pb.TxnRequest{Success: []*pb.RequestOp{putOp(step.put)}}
		_, err := c.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{nestedOp(inner)}})
		require.NoError(t, err)
		seen, err := watch.Recv()
		require.NoError(t, err)
		require.Equal(t, "value", string(seen.Events[0].Kv.Value))
		require.Equal(t, step.lease, seen.Events[0].Kv.Lease)
	}

	for _, missing := range []*pb.PutRequest{
		{Key: []byte("a/none"), IgnoreValue: true}, {Key: []byte("a/none"), IgnoreLease: true},
	} {
		_, err = c.Put(ctx, missing)
		require.ErrorIs(t, err, rpctypes.ErrGRPCKeyNotFound)
		notTaken := &pb.TxnRequest{Failure: []*pb.RequestOp{putOp(missing)}}
		_, err = c.Txn(ctx, notTaken)
		require.NoError(t, err)
		_, err = c.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{nestedOp(notTaken)}})
		require.NoError(t, err)
	}
	_, err = c.Put(ctx, &pb.PutRequest{Key: []byte("b/none"), IgnoreValue: true})
	require.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied)
	_, err = c.Put(ctx, &pb.PutRequest{Key: key, IgnoreValue: true, Lease: int64(p.as("bob").grant("b/key"))})
	require.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied)

	_, err = p.store.ChangeAccess(t.Context(), 0, access.SetQuota(access.Quota{Prefix: []byte("a/"), MaxBytes: 12}))
	require.NoError(t, err)
	_, err = c.Put(ctx, &pb.PutRequest{Key: key, IgnoreValue: true})
	require.NoError(t, err)
	require.EqualValues(t, len("a/keyvalue"), kvmachine.Of(bridge.Group(p.store.Group())).QuotaUse()[0].Bytes)
	_, err = c.Put(ctx, &pb.PutRequest{Key: key, Value: []byte("a longer value"), IgnoreLease: true})
	require.ErrorIs(t, err, rpctypes.ErrGRPCNoSpace)
}

func TestTheFirstErrorOfABranchIsReported(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	written, err := p.store.Put(t.Context(), key, nil)
	require.NoError(t, err)
	alice := p.as("alice")
	future := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key, Revision: 99}}}
	present := putOp(&pb.PutRequest{Key: key, IgnoreLease: true})
	missing := putOp(&pb.PutRequest{Key: []byte("a/none"), IgnoreLease: true})
	for _, test := range []struct {
		first, second *pb.RequestOp
		want          error
	}{
		{missing, future, rpctypes.ErrGRPCKeyNotFound},
		{future, missing, rpctypes.ErrGRPCFutureRev},
		{present, future, rpctypes.ErrGRPCFutureRev},
		{present, missing, rpctypes.ErrGRPCKeyNotFound},
		{nestedOp(&pb.TxnRequest{Success: []*pb.RequestOp{missing}}), future, rpctypes.ErrGRPCKeyNotFound},
		{nestedOp(&pb.TxnRequest{Failure: []*pb.RequestOp{missing}}), future, rpctypes.ErrGRPCFutureRev},
	} {
		txn := &pb.TxnRequest{Success: []*pb.RequestOp{test.first, test.second}}
		_, err := pb.NewKVClient(alice.grpc).Txn(alice.ctx, txn)
		require.ErrorIs(t, err, test.want)
	}
	item, err := p.store.Get(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, written, item.ModRevision)
}

func TestContendedPutsThatKeepTakeOneEntryEach(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	_, err := p.store.Put(t.Context(), key, []byte("value"))
	require.NoError(t, err)
	alice, before := p.as("alice"), p.store.Group().Committed()
	const puts = 40
	var clients sync.WaitGroup
	for i := range puts {
		clients.Go(func() {
			put := &pb.PutRequest{Key: key, IgnoreValue: i%2 == 0, IgnoreLease: i%2 == 1}
			_, err := pb.NewKVClient(alice.grpc).Put(alice.ctx, put)
			assert.NoError(t, err)
		})
	}
	clients.Wait()
	require.EqualValues(t, puts, p.store.Group().Committed()-before)
}
