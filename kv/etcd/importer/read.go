package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// pageKeys is the most keys that are read at once.
	pageKeys = 1000
	// pageBytes bounds a page. etcd can't limit a range by size, so a larger page is discarded and
	// requested again with fewer keys.
	pageBytes = 16 << 20
	// refusalPatience is how long a watch is retried while a running etcd turns it away.
	refusalPatience = time.Minute
)

// latestRevision returns etcd's latest revision.
func (e *Etcd) latestRevision(ctx context.Context) (int64, error) {
	var r pb.RangeResponse
	err := e.call(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte{0}, CountOnly: true}, &r)
	return r.GetHeader().GetRevision(), err
}

// read fills c with all keys at the newest revision, all leases, and the accounts.
func (e *Etcd) read(ctx context.Context, c *content) (err error) {
	if c.revision, err = e.latestRevision(ctx); err != nil {
		return err
	}
	if err := e.readKeys(ctx, c); err != nil {
		return err
	}
	ids, err := e.leases(ctx)
	if err != nil {
		return err
	}
	for id := range c.leaseKeys {
		ids[id] = true
	}
	for id := range ids {
		seconds, err := e.grantedTTL(ctx, id)
		if err != nil {
			return err
		}
		c.leases[id] = leaseTTL(seconds)
	}
	c.accounts, err = e.accounts(ctx)
	return err
}

func (e *Etcd) readKeys(ctx context.Context, c *content) error {
	request := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 8, Revision: c.revision}
	for {
		var page pb.RangeResponse
		err := e.call(ctx, pb.KV_Range_FullMethodName, request, &page, grpc.MaxCallRecvMsgSize(pageBytes))
		if status.Code(err) == codes.ResourceExhausted && request.Limit > 1 {
			request.Limit = max(request.Limit/8, 1)
			continue
		}
		if err != nil {
			return err
		}
		bytes := int64(1)
		for _, item := range page.Kvs {
			put, err := c.spool(item)
			if err == nil {
				err = c.add(put)
			}
			if err != nil {
				return err
			}
			bytes += int64(len(item.Key) + len(item.Value))
		}
		if !page.More || len(page.Kvs) == 0 {
			return nil
		}
		request.Key = append(slices.Clone(page.Kvs[len(page.Kvs)-1].Key), 0)
		request.Limit = max(min(pageBytes/4*request.Limit/bytes, 8*request.Limit, pageKeys), 1)
	}
}

// leases returns the leases that one member knows. That member may be behind the others.
func (e *Etcd) leases(ctx context.Context) (map[model.LeaseID]bool, error) {
	var r pb.LeaseLeasesResponse
	err := e.call(ctx, pb.Lease_LeaseLeases_FullMethodName, &pb.LeaseLeasesRequest{}, &r)
	ids := map[model.LeaseID]bool{}
	for _, lease := range r.Leases {
		ids[model.LeaseID(lease.ID)] = true
	}
	return ids, err
}

// grantedTTL returns a lease's TTL, or 0 if there is no such lease.
func (e *Etcd) grantedTTL(ctx context.Context, id model.LeaseID) (seconds int64, err error) {
	var r pb.LeaseTimeToLiveResponse
	err = e.call(ctx, pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveRequest{ID: int64(id)}, &r)
	return r.GrantedTTL, err
}

// watch sends the events of each revision after the given one, until ctx ends or etcd refuses the
// watch. After a temporary failure it resumes at another member.
func (e *Etcd) watch(ctx context.Context, after int64, out *backlog) error {
	for refusedSince := time.Now(); ; {
		began, before := time.Now(), after
		err := e.attempt(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
			after, err = watchMember(ctx, conn, after, out)
			return err
		})
		refused := status.Code(err) == codes.Unauthenticated || errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests)
		served := after > before || time.Since(began) > e.opts.Timeout
		if served || !refused {
			refusedSince = time.Now()
		}
		if time.Since(refusedSince) > refusalPatience {
			return err
		}
		if !temporary(err) && !errors.Is(err, io.EOF) {
			return err
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// watchMember is watch on one stream. It returns the last revision sent.
func watchMember(ctx context.Context, conn *grpc.ClientConn, last int64, out *backlog) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return last, err
	}
	// Begin with the last revision that was already received. Older versions of etcd accept a watch
	// from the compacted revision, but leave out that revision's deletes.
	all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: last}
	if err := stream.Send(&pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all},
	}); err != nil {
		return last, err
	}
	for {
		r, err := stream.Recv()
		switch {
		case err != nil:
			return last, err
		case r.CompactRevision != 0:
			return last, fmt.Errorf("watching from revision %d: %w; import again", last, model.ErrCompacted)
		case r.CancelReason == rpctypes.ErrGRPCInvalidAuthToken.Error(),
			r.CancelReason == rpctypes.ErrGRPCAuthOldRevision.Error():
			return last, rpctypes.ErrGRPCInvalidAuthToken
		case r.Canceled:
			return last, fmt.Errorf("the watch was cancelled: %s", r.CancelReason)
		}
		for _, events := range byRevision(r.Events) {
			if events[0].Kv.ModRevision <= last {
				continue
			}
			if err := out.put(ctx, events); err != nil {
				return last, err
			}
			last = events[0].Kv.ModRevision
		}
	}
}
