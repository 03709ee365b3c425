package etcd

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// leases is the service Lease.
type leases struct {
	pb.UnimplementedLeaseServer
	*Server
}

// minTTL is the shortest time that a lease is granted for, in seconds.
const minTTL = 2

// LeaseGrant grants a lease, with an id of the client's choice unless that is 0.
func (l *leases) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	ttl := max(r.TTL, minTTL)
	if ttl > int64(model.MaxLeaseTTL/time.Second) {
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	id := r.ID
	for {
		if r.ID == 0 { // clients take ids for signed numbers, and some for a number of seconds
			id = rand.Int64N(math.MaxInt64-1<<32) + 1<<32
		}
		taken := false
		err := l.allow(ctx, rpc.VerbGrant, &rpc.Empty{}, func(ctx context.Context) error {
			err := l.store.GrantID(ctx, kv.LeaseID(id), time.Duration(ttl)*time.Second)
			taken = errors.Is(err, kv.ErrLeaseExists)
			return err
		})
		if r.ID == 0 && taken {
			continue
		}
		if err != nil {
			return nil, err
		}
		return &pb.LeaseGrantResponse{Header: l.header(), ID: id, TTL: ttl}, nil
	}
}

// LeaseRevoke ends a lease and deletes its keys.
func (l *leases) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	if kvmachine.AccessOf(l.group).Closed() {
		lease, err := l.find(ctx, r.ID)
		if err == nil {
			err = l.allowKeys(ctx, lease.Keys, model.Delete)
		}
		if err != nil {
			return nil, err
		}
	}
	err := l.allow(ctx, rpc.VerbRevoke, &rpc.Empty{}, func(ctx context.Context) error {
		if r.ID == 0 {
			return kv.ErrLeaseNotFound
		}
		return l.store.Revoke(ctx, kv.LeaseID(r.ID))
	})
	if err != nil {
		return nil, err
	}
	return &pb.LeaseRevokeResponse{Header: l.header()}, nil
}

// find gives a lease with its keys.
func (l *leases) find(ctx context.Context, id int64) (lease kv.LeaseStatus, err error) {
	err = l.allow(ctx, rpc.VerbLeases, &rpc.Empty{}, func(ctx context.Context) (err error) {
		if id == 0 {
			return kv.ErrLeaseNotFound
		}
		lease, err = l.store.LeaseStatus(ctx, kv.LeaseID(id))
		return err
	})
	return lease, err
}

// allowKeys fails unless the client may do an operation on each of the keys.
func (l *leases) allowKeys(ctx context.Context, keys [][]byte, op func(key []byte) model.Op) error {
	var args rpc.TxnArgs
	for _, key := range keys {
		args.Txn.Success = append(args.Txn.Success, op(key))
	}
	return l.allow(ctx, rpc.VerbTxn, &args, func(context.Context) error { return nil })
}

// renewalsAhead is how many requests of a stream are read while a renewal is under way.
const renewalsAhead = 1024

// LeaseKeepAlive gives leases their whole time again, for as long as the client asks. A renewal is
// a log entry, so the requests that have come meanwhile share the next one. The stream ends when the
// replica falls behind, so that the client renews at another member.
func (l *leases) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	err := l.store.WhileKeepingUp(stream.Context(), func(ctx context.Context) error { return l.keepAlive(ctx, stream) })
	return l.streamError(stream.Context(), err)
}

func (l *leases) keepAlive(ctx context.Context, stream pb.Lease_LeaseKeepAliveServer) error {
	requests := receive(ctx, stream.Recv, renewalsAhead)
	for {
		var first *pb.LeaseKeepAliveRequest
		select {
		case first = <-requests:
		case <-ctx.Done():
		}
		if first == nil {
			return ctx.Err() // nil if the client has closed its side
		}
		ids := []kv.LeaseID{kv.LeaseID(first.ID)}
		for range len(requests) {
			ids = append(ids, kv.LeaseID((<-requests).ID))
		}
		if err := l.renew(ctx, ids); err != nil {
			return err
		}
		for _, id := range ids {
			ttl := kvmachine.LeaseTTL(l.group, id) // 0 tells the client that it has ended
			if err := stream.Send(&pb.LeaseKeepAliveResponse{Header: l.header(), ID: int64(id), TTL: int64(ttl / time.Second)}); err != nil {
				return err
			}
		}
	}
}

// renew renews those of some leases that exist.
func (l *leases) renew(ctx context.Context, ids []kv.LeaseID) error {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id kv.LeaseID) bool { return id == 0 })
	return l.allowInStream(ctx, rpc.VerbRenew, &rpc.Empty{}, func(ctx context.Context) error {
		for len(ids) > 0 {
			if _, err := l.store.KeepAliveAll(ctx, ids...); !errors.Is(err, kv.ErrUncertain) || ctx.Err() != nil {
				return err
			}
		}
		return nil
	})
}

// LeaseTimeToLive says how much of a lease's time is left.
func (l *leases) LeaseTimeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	status, err := l.find(ctx, r.ID)
	if errors.Is(err, rpctypes.ErrGRPCLeaseNotFound) {
		return &pb.LeaseTimeToLiveResponse{Header: l.header(), ID: r.ID, TTL: -1}, nil
	}
	if err == nil && r.Keys {
		err = l.allowKeys(ctx, status.Keys, model.Get)
	}
	if err != nil {
		return nil, err
	}
	response := &pb.LeaseTimeToLiveResponse{Header: l.header(), ID: r.ID, TTL: int64(status.Left / time.Second), GrantedTTL: int64(status.TTL / time.Second)}
	if r.Keys {
		response.Keys = status.Keys
	}
	return response, nil
}

// LeaseLeases lists all leases.
func (l *leases) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	var all []kv.LeaseStatus
	err := l.allow(ctx, rpc.VerbLeases, &rpc.Empty{}, func(ctx context.Context) (err error) {
		all, err = l.store.Leases(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	response := &pb.LeaseLeasesResponse{Header: l.header()}
	for _, x := range all {
		response.Leases = append(response.Leases, &pb.LeaseStatus{ID: int64(x.ID)})
	}
	return response, nil
}
