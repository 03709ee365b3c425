package etcd

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/node"
)

// How long a request waits on a node without a leader. Many clients set no deadline, never retry a
// write, and try another member only after an error.
const (
	leaderWait         = 5 * time.Second
	requiredLeaderWait = 3 * time.Second
)

// requiresLeader reports whether the client wants requests to fail on a node without a leader.
func requiresLeader(ctx context.Context) bool {
	required := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	return slices.Contains(required, rpctypes.MetadataHasLeader)
}

// checkLeader refuses a call that requires a leader if this node has none, even if the node could
// answer by itself. etcd refuses at once. This waits for an election that has just begun, or for the
// node's start, because etcd's Go client ends a watch for good after the error.
func (s *Server) checkLeader(ctx context.Context) error {
	if !requiresLeader(ctx) {
		return nil
	}
	for began := time.Now(); s.group.Role().Leader == ""; {
		lag := bridge.Group(s.group).KeepingUp()
		longLost := errors.Is(lag, kv.ErrBehind) && !errors.Is(lag, node.ErrNotAdmitted)
		if longLost || time.Since(began) >= requiredLeaderWait {
			return rpctypes.ErrGRPCNoLeader
		}
		if err := clock.Sleep(ctx, 20*time.Millisecond); err != nil {
			return toEtcdError(err)
		}
	}
	return nil
}

// request returns a request of the client that ctx belongs to.
func (s *Server) request(ctx context.Context, op service.Op) service.Request {
	r := service.Request{Op: op, Group: s.served.Name, Served: &s.served, Forward: true, RetryFor: leaderWait}
	r.Port, r.Address = monitor.Etcd, identityOf(ctx).address
	if s.opts.Server != nil { // Otherwise every client is anonymous.
		r.Who = s.senderOf(ctx)
	}
	if requiresLeader(ctx) {
		r.RetryFor = requiredLeaderWait
	}
	return r
}

// levelOf returns service.Request.Level for a read.
func levelOf(serializable bool) *kv.ReadLevel {
	if serializable {
		return &kv.Local
	}
	return &kv.Linearizable
}

// serve passes a request through the service, and converts its error for etcd's clients.
func serve[T any](
	ctx context.Context, s *Server, r *service.Request, call func(context.Context, service.Group) (T, error),
) (T, error) {
	r.Invalid = asBadRequest(r.Invalid)
	result, err := service.Do(ctx, s.svc, r, func(ctx context.Context, g service.Group) (T, error) {
		result, err := call(ctx, g)
		return result, asBadRequest(err)
	})
	err = toEtcdError(err)
	if err == nil || !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) || s.opts.Server == nil {
		return result, err
	}
	// Clients log in again after these two errors.
	switch hasToken := r.Who.Token != (access.TokenHash{}); {
	case !hasToken && r.Who.Name == "":
		err = rpctypes.ErrGRPCUserEmpty
	case hasToken && s.unauthenticated(ctx):
		err = rpctypes.ErrGRPCInvalidAuthToken
	}
	return result, err
}

// run is serve for a call without a result.
func (s *Server) run(ctx context.Context, r *service.Request, call func(context.Context) error) error {
	_, err := serve(ctx, s, r, func(ctx context.Context, _ service.Group) (any, error) { return nil, call(ctx) })
	return err
}

// runInStream is run for one request of a stream, within requestTimeout. It waits while the node is
// busy, because clients don't ask again for a watch that was refused.
func (s *Server) runInStream(ctx context.Context, r service.Request, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		attempt := r
		err := s.run(ctx, &attempt, call)
		if err == nil || (ctx.Err() == nil && !errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests)) {
			return err
		}
		if clock.Sleep(ctx, 50*time.Millisecond) != nil {
			return rpctypes.ErrGRPCTimeout
		}
	}
}

// txnRequest is a transaction of etcd's as a service.Txn. REQUIRES: checkTxn accepts it.
type txnRequest pb.TxnRequest

// all reports whether f holds for each operation of both branches, at every level of nesting.
func (t *txnRequest) all(f func(*pb.RequestOp) bool) bool {
	for _, branch := range [...][]*pb.RequestOp{t.Success, t.Failure} {
		for _, op := range branch {
			if inner := op.GetRequestTxn(); !f(op) || (inner != nil && !(*txnRequest)(inner).all(f)) {
				return false
			}
		}
	}
	return true
}

// ReadOnly implements service.Txn.
func (t *txnRequest) ReadOnly() bool {
	return t.all(func(op *pb.RequestOp) bool { return op.GetRequestPut() == nil && op.GetRequestDeleteRange() == nil })
}

// serializable reports whether the transaction has ranges, and any replica may serve all of them.
func (t *txnRequest) serializable() bool {
	none := t.all(func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil })
	return !none && t.all(func(op *pb.RequestOp) bool {
		r := op.GetRequestRange()
		return r == nil || (r.Serializable && r.Revision <= 0)
	})
}

// AppendNeeds implements service.Txn.
func (t *txnRequest) AppendNeeds(needs []rights.Need) []rights.Need {
	need := func(right access.Right, key, end []byte) {
		if from, to := interval(key, end); len(end) > 0 {
			needs = append(needs, rights.OnRange(right, from, to))
		} else {
			needs = append(needs, rights.OnKey(right, key))
		}
	}
	compare := func(all []*pb.Compare) {
		for _, c := range all {
			need(access.Read, c.Key, c.RangeEnd)
		}
	}
	compare(t.Compare)
	t.all(func(op *pb.RequestOp) bool {
		compare(op.GetRequestTxn().GetCompare())
		if r := op.GetRequestRange(); r != nil {
			need(access.Read, r.Key, r.RangeEnd)
		}
		if r := op.GetRequestPut(); r != nil {
			needs = append(needs, rights.ToPut(r.Key, r.Value, kv.LeaseID(r.Lease)))
			if r.PrevKv {
				need(access.Read, r.Key, nil)
			}
		}
		if r := op.GetRequestDeleteRange(); r != nil {
			need(access.Write, r.Key, r.RangeEnd)
			if r.PrevKv {
				need(access.Read, r.Key, r.RangeEnd)
			}
		}
		return true
	})
	return needs
}
