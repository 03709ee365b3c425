package etcd

import (
	"bytes"
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// queue holds the waiters for a lock or election. It uses the same keys as etcd's client library,
// so that the users of that library share the queue: NAME/LEASE, in the order of creation. Unlike
// etcd it ignores other keys below NAME/ (package lockqueue). The caller needs the rights for all
// keys that it reads and writes.
type queue struct{ keys *keys }

// place is a key in a queue, created at a revision.
type place struct {
	key            []byte
	created, lease int64
}

const (
	// queueTTL is the TTL in seconds of the lease that is granted to callers without one.
	queueTTL = 60
	// leaveTimeout limits the attempt to delete the place of a caller that has gone.
	leaveTimeout = 10 * time.Second
)

var (
	errQueueEnded = errors.New("mutex: session is expired")
	errNotLeader  = errors.New("election: not leader")
)

// enter joins the end of the queue, or finds the lease's existing place, and waits until that place
// is the first.
func (q queue) enter(
	ctx context.Context, name []byte, lease int64, value []byte,
) (p place, header *pb.ResponseHeader, err error) {
	ctx = q.keys.pinLogin(ctx)
	if lease == 0 {
		granted, err := (&leases{Server: q.keys.Server}).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: queueTTL})
		if err != nil {
			return p, nil, err
		}
		lease = granted.ID
	}
	line := lockqueue.Named(string(name))
	p = place{key: line.EtcdKey(kv.LeaseID(lease)), lease: lease}
	r, err := q.keys.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{createdAt(p.key, 0)},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: p.key, Value: value, Lease: lease},
		}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: p.key}}}}})
	if err != nil {
		return p, nil, err
	}
	p.created, header = r.Header.Revision, r.Header
	if !r.Succeeded { // The put takes the place over from an earlier call, which may still be waiting.
		found := r.Responses[0].GetResponseRange().Kvs[0]
		if !line.Has(&kv.Item{Key: found.Key, Lease: kv.LeaseID(found.Lease), Version: uint64(found.Version)}) {
			return p, nil, status.Errorf(codes.FailedPrecondition,
				"key %.256q holds other data; use another lease", p.key)
		}
		p.created = found.CreateRevision
		if header, err = q.set(ctx, p, value); err != nil {
			return p, nil, err
		}
	}
	own := &pb.Compare{
		Key: p.key, Target: pb.Compare_MOD, Result: pb.Compare_EQUAL,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: header.Revision},
	}
	// After Unavailable the client asks another member, and keeps its place.
	if header, err = q.await(ctx, line, p); err != nil && status.Code(err) != codes.Unavailable {
		giveUp, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
		defer cancel()
		_, _ = q.leave(giveUp, own) // otherwise it ends with the lease
	}
	return p, header, err
}

func createdAt(key []byte, revision int64) *pb.Compare {
	return &pb.Compare{
		Key: key, Target: pb.Compare_CREATE, Result: pb.Compare_EQUAL,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: revision},
	}
}

// set changes the value of a place. If p names no lease, the key keeps the one it has.
func (q queue) set(ctx context.Context, p place, value []byte) (*pb.ResponseHeader, error) {
	put := &pb.PutRequest{Key: p.key, Value: value, Lease: p.lease, IgnoreLease: p.lease == 0}
	r, err := q.keys.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{createdAt(p.key, p.created)},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}})
	if err != nil {
		return nil, err
	}
	if !r.Succeeded {
		return nil, errNotLeader
	}
	return r.Header, nil
}

// leave deletes a place if a comparison of its key holds.
func (q queue) leave(ctx context.Context, own *pb.Compare) (*pb.ResponseHeader, error) {
	r, err := q.keys.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{own},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: own.Key},
		}}}})
	return r.GetHeader(), err
}

// await blocks until a place is the first.
func (q queue) await(ctx context.Context, line lockqueue.Queue, p place) (*pb.ResponseHeader, error) {
	for {
		var at lockqueue.Position
		err := q.read(ctx, line, true, func(ctx context.Context) (err error) {
			at, err = line.Find(ctx, q.keys.store, kv.Local, p.key, inRevision(p.created))
			return err
		})
		switch {
		case err != nil:
			return nil, err
		case !at.Queued:
			return nil, errQueueEnded
		case at.Ahead == nil:
			return q.keys.headerAt(at.Revision), nil
		}
		left := func(e *model.Event) bool { return e.Deleted || !line.Has(&e.Item) }
		if err := q.awaitChange(ctx, at.Ahead, append(bytes.Clone(at.Ahead), 0),
			outRevision(at.Revision), left); err != nil {
			return nil, err
		}
	}
}

// read calls do for a linearizable read, if the caller may read all keys with the prefix of a queue.
// For lasts, see service.Request.Lasts.
func (q queue) read(ctx context.Context, line lockqueue.Queue, lasts bool, do func(context.Context) error) error {
	request := q.keys.request(ctx, service.OpRange)
	request.From, request.To, request.Level = []byte(line), model.PrefixEnd([]byte(line)), &kv.Linearizable
	request.Lasts = lasts
	return q.keys.run(ctx, &request, do)
}

// first returns the key at the head, nil if the queue is empty.
func (q queue) first(
	ctx context.Context, line lockqueue.Queue, lasts bool,
) (*mvccpb.KeyValue, *pb.ResponseHeader, error) {
	var item kv.Item
	var at kv.Revision
	err := q.read(ctx, line, lasts, func(ctx context.Context) (err error) {
		item, at, err = line.First(ctx, q.keys.store, kv.Local)
		return err
	})
	if err != nil || item.Key == nil {
		return nil, q.keys.headerAt(at), err
	}
	return keyValue(&item), q.keys.headerAt(at), nil
}

// awaitChange blocks until there is an event after a revision for which counts returns true, or the
// history has been compacted.
func (q queue) awaitChange(ctx context.Context, from, to []byte, revision int64, counts func(*model.Event) bool) error {
	budget.From(ctx).Drop() // the wait can be long
	release, err := q.keys.svc.OpenWatch(q.keys.senderOf(ctx))
	if err != nil {
		return toEtcdError(err)
	}
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(q.keys.ctx, cancel)()
	opts := kv.WatchOptions{From: from, To: to, Revision: inRevision(revision) + 1, FailIfBehind: true}
	for batch, err := range q.keys.store.Watch(ctx, opts) {
		switch {
		case q.keys.ctx.Err() != nil:
			return toEtcdError(kv.ErrClosed)
		case errors.Is(err, kv.ErrBehind):
			return rpctypes.ErrGRPCNoLeader
		case errors.Is(err, kv.ErrCompacted):
			return nil
		case err != nil:
			return toEtcdError(err)
		}
		for i := range batch.Events {
			if counts(&batch.Events[i]) {
				return nil
			}
		}
	}
	return toEtcdError(ctx.Err())
}
