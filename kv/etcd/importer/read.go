package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// pageKeys is how many keys are read at once. With values of 1.5 MiB they still fit one message.
const pageKeys = 1000

// Revision returns etcd's latest revision.
func (e *Etcd) Revision(ctx context.Context) (int64, error) {
	var r pb.RangeResponse
	err := e.call(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte{0}, CountOnly: true}, &r)
	return r.GetHeader().GetRevision(), err
}

// read gives all keys at the newest revision, and all leases.
func (e *Etcd) read(ctx context.Context) (*content, error) {
	revision, err := e.Revision(ctx)
	if err != nil {
		return nil, err
	}
	c := &content{revision: revision, leases: map[model.LeaseID]time.Duration{}}
	request := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: pageKeys, Revision: revision}
	for {
		var page pb.RangeResponse
		if err := e.call(ctx, pb.KV_Range_FullMethodName, request, &page); err != nil {
			return nil, err
		}
		c.items = append(c.items, page.Kvs...)
		if !page.More || len(page.Kvs) == 0 {
			break
		}
		request.Key = append(slices.Clone(page.Kvs[len(page.Kvs)-1].Key), 0)
	}
	ids, err := e.leases(ctx)
	if err != nil {
		return nil, err
	}
	for _, item := range c.items {
		if item.Lease != 0 {
			ids[model.LeaseID(item.Lease)] = true
		}
	}
	for id := range ids {
		seconds, err := e.grantedTTL(ctx, id)
		if err != nil {
			return nil, err
		}
		c.leases[id] = leaseTTL(seconds)
	}
	return c, nil
}

// leases gives the leases that one member knows, which may be behind the others.
func (e *Etcd) leases(ctx context.Context) (map[model.LeaseID]bool, error) {
	var r pb.LeaseLeasesResponse
	err := e.call(ctx, pb.Lease_LeaseLeases_FullMethodName, &pb.LeaseLeasesRequest{}, &r)
	ids := map[model.LeaseID]bool{}
	for _, lease := range r.Leases {
		ids[model.LeaseID(lease.ID)] = true
	}
	return ids, err
}

// grantedTTL gives a lease's TTL, or 0 if there is no such lease.
func (e *Etcd) grantedTTL(ctx context.Context, id model.LeaseID) (seconds int64, err error) {
	var r pb.LeaseTimeToLiveResponse
	err = e.call(ctx, pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveRequest{ID: int64(id)}, &r)
	return r.GrantedTTL, err
}

// watch sends the events of each revision after the given one, until ctx ends or the etcd refuses.
// After a temporary failure it resumes at another member.
func (e *Etcd) watch(ctx context.Context, after int64, out chan<- []*mvccpb.Event) error {
	for {
		err := e.attempt(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			after, err = watchMember(ctx, conn, after, out)
			return err
		})
		if !temporary(err) && !errors.Is(err, io.EOF) {
			return err
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

// watchMember is watch on one stream. It gives the last revision sent.
func watchMember(ctx context.Context, conn *grpc.ClientConn, last int64, out chan<- []*mvccpb.Event) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return last, err
	}
	// It begins with the revision that it has. Older etcds accept a watch from the compacted revision
	// but leave out that revision's deletes.
	all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: last}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all}}); err != nil {
		return last, err
	}
	for {
		r, err := stream.Recv()
		switch {
		case err != nil:
			return last, err
		case r.CompactRevision != 0:
			return last, fmt.Errorf("watching from revision %d: %w; import again", last, model.ErrCompacted)
		case r.CancelReason == rpctypes.ErrGRPCInvalidAuthToken.Error(), r.CancelReason == rpctypes.ErrGRPCAuthOldRevision.Error():
			return last, rpctypes.ErrGRPCInvalidAuthToken
		case r.Canceled:
			return last, fmt.Errorf("the watch was cancelled: %s", r.CancelReason)
		}
		for _, events := range byRevision(r.Events) {
			if events[0].Kv.ModRevision <= last {
				continue
			}
			select {
			case out <- events:
				last = events[0].Kv.ModRevision
			case <-ctx.Done():
				return last, ctx.Err()
			}
		}
	}
}
