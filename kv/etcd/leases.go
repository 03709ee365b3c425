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

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// leases implements the Lease service.
type leases struct {
	pb.UnimplementedLeaseServer
	*Server
}

// minTTL is the shortest time that a lease is granted for, in seconds.
const minTTL = 2

// LeaseGrant grants a lease, with the client's ID unless that is 0.
func (l *leases) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	request, id, ttl := l.request(ctx, service.OpGrant), r.ID, max(r.TTL, minTTL)
	if ttl > int64(model.MaxLeaseTTL/time.Second) {
		request.Invalid = rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	return serve(ctx, l.Server, &request, func(ctx context.Context, g service.Group) (*pb.LeaseGrantResponse, error) {
		for {
			if r.ID == 0 { // clients treat IDs as signed, and some mistake a small one for a TTL
				id = rand.Int64N(math.MaxInt64-1<<32) + 1<<32
			}
			request.Granted = kv.LeaseID(id)
			err := g.Store.GrantID(ctx, request.Granted, time.Duration(ttl)*time.Second)
			if r.ID != 0 || !errors.Is(err, kv.ErrLeaseExists) {
				return &pb.LeaseGrantResponse{Header: l.header(), ID: id, TTL: ttl}, err
			}
		}
	})
}

// leaseRequest returns a request about one lease.
func (l *leases) leaseRequest(ctx context.Context, op service.Op, id int64) service.Request {
	request := l.request(ctx, op)
	request.Lease = kv.LeaseID(id)
	if id == 0 {
		request.Invalid = kv.ErrLeaseNotFound
	}
	return request
}

// LeaseRevoke ends a lease and deletes its keys.
func (l *leases) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	request := l.leaseRequest(ctx, service.OpRevoke, r.ID)
	err := l.run(ctx, &request, func(ctx context.Context) error { return l.store.Revoke(ctx, request.Lease) })
	return &pb.LeaseRevokeResponse{Header: l.header()}, err
}

// renewalsAhead is how many requests of a stream are read while a renewal is in progress.
const renewalsAhead = 1024

// LeaseKeepAlive renews leases for their full TTL, for as long as the client sends requests. A
// renewal is a log entry, so the requests that arrive meanwhile share the next one. The stream ends
// when the replica falls behind, so that the client renews at another member.
func (l *leases) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	err := l.store.WhileKeepingUp(l.pinLogin(stream.Context()), func(ctx context.Context) error {
		return l.keepAlive(ctx, stream)
	})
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
			lease, err := kvmachine.CurrentLease(ctx, kvmachine.Group{Group: bridge.Group(l.group)}, id)
			if err != nil && !errors.Is(err, kv.ErrLeaseNotFound) { // A TTL of 0 tells the client that it has ended.
				return err
			}
			if err := stream.Send(&pb.LeaseKeepAliveResponse{
				Header: l.header(), ID: int64(id), TTL: int64(lease.TTL / time.Second),
			}); err != nil {
				return err
			}
		}
	}
}

// renew renews leases, and ignores those that don't exist.
func (l *leases) renew(ctx context.Context, ids []kv.LeaseID) error {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id kv.LeaseID) bool { return id == 0 })
	request := l.request(ctx, service.OpRenew)
	request.Leases = ids
	return l.runInStream(ctx, request, func(ctx context.Context) error {
		for len(ids) > 0 {
			if _, err := l.store.KeepAliveAll(ctx, ids...); !errors.Is(err, kv.ErrUncertain) || ctx.Err() != nil {
				return err
			}
		}
		return nil
	})
}

// LeaseTimeToLive returns a lease's remaining TTL.
func (l *leases) LeaseTimeToLive(
	ctx context.Context, r *pb.LeaseTimeToLiveRequest,
) (*pb.LeaseTimeToLiveResponse, error) {
	request := l.leaseRequest(ctx, service.OpInspectLease, r.ID)
	lease, err := serve(ctx, l.Server, &request, func(ctx context.Context, g service.Group) (kv.LeaseStatus, error) {
		return request.InspectLease(ctx, g, r.Keys)
	})
	if errors.Is(err, rpctypes.ErrGRPCLeaseNotFound) {
		return &pb.LeaseTimeToLiveResponse{Header: l.header(), ID: r.ID, TTL: -1}, nil
	}
	return &pb.LeaseTimeToLiveResponse{Header: l.header(), ID: r.ID, Keys: lease.Keys,
		TTL: int64(lease.Left / time.Second), GrantedTTL: int64(lease.TTL / time.Second)}, err
}

// LeaseLeases lists the caller's leases.
func (l *leases) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	request := l.request(ctx, service.OpListLeases)
	all, err := serve(ctx, l.Server, &request, request.ListLeases)
	response := &pb.LeaseLeasesResponse{Header: l.header()}
	for _, x := range all {
		response.Leases = append(response.Leases, &pb.LeaseStatus{ID: int64(x.ID)})
	}
	return response, err
}
