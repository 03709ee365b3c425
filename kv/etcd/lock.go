package etcd

import (
	"bytes"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The names of the two services.
const (
	lockService     = "v3lockpb.Lock"
	electionService = "v3electionpb.Election"
)

// registerQueues adds the Lock and Election services, for clients whose library has neither.
func (s *Server) registerQueues() {
	q := queue{&keys{Server: s}}
	s.methods.RegisterService(&grpc.ServiceDesc{ServiceName: lockService, HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{unary("Lock", q.lock), unary("Unlock", q.unlock)}}, q)
	s.methods.RegisterService(&grpc.ServiceDesc{ServiceName: electionService, HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			unary("Campaign", q.campaign), unary("Proclaim", q.proclaim),
			unary("Leader", q.leader), unary("Resign", q.resign),
		},
		Streams: []grpc.StreamDesc{{
			StreamName: "Observe", ServerStreams: true,
			Handler: func(_ any, stream grpc.ServerStream) error { return q.observe(stream) },
		}},
	}, q)
}

// lock waits for a lock and returns its key. The lock is held until that key is deleted.
func (q queue) lock(ctx context.Context, r *lockRequest) (*lockResponse, error) {
	p, header, err := q.enter(ctx, r.Name, r.Lease, nil)
	return &lockResponse{Header: header, Key: p.key}, err
}

func (q queue) unlock(ctx context.Context, r *unlockRequest) (*headerResponse, error) {
	deleted, err := q.keys.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: r.Key})
	return &headerResponse{Header: deleted.GetHeader()}, err
}

func (q queue) campaign(ctx context.Context, r *campaignRequest) (*campaignResponse, error) {
	p, header, err := q.enter(ctx, r.Name, r.Lease, r.Value)
	return &campaignResponse{
		Header: header,
		Leader: &leaderKey{Name: r.Name, Key: p.key, Rev: p.created, Lease: p.lease},
	}, err
}

var (
	errNoLeaderKey = errors.New(`"leader" field must be provided`)
	errNobodyLeads = errors.New("election: no leader")
)

func (k *leaderKey) place() place { return place{key: k.Key, created: k.Rev, lease: k.Lease} }

func (q queue) proclaim(ctx context.Context, r *proclaimRequest) (*headerResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderKey
	}
	header, err := q.set(ctx, r.Leader.place(), r.Value)
	return &headerResponse{Header: header}, err
}

func (q queue) resign(ctx context.Context, r *resignRequest) (*headerResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderKey
	}
	header, err := q.leave(ctx, createdAt(r.Leader.Key, r.Leader.Rev))
	return &headerResponse{Header: header}, err
}

func (q queue) leader(ctx context.Context, r *leaderRequest) (*leaderResponse, error) {
	first, header, err := q.first(ctx, lockqueue.Named(string(r.Name)), false)
	if err == nil && first == nil {
		err = errNobodyLeads
	}
	return &leaderResponse{Header: header, Kv: first}, err
}

// observe sends the current leader, and then each change. It may skip all but the last of
// simultaneous changes.
func (q queue) observe(stream grpc.ServerStream) error {
	r := new(leaderRequest)
	if err := stream.RecvMsg(r); err != nil {
		return err
	}
	ctx, line := q.keys.pinLogin(stream.Context()), lockqueue.Named(string(r.Name))
	for told := int64(0); ; {
		first, header, err := q.first(ctx, line, true)
		if err != nil {
			return err
		}
		if first != nil && first.ModRevision != told {
			told = first.ModRevision
			if err := stream.SendMsg(&leaderResponse{Header: header, Kv: first}); err != nil {
				return err
			}
		}
		counts := func(e *model.Event) bool { return line.Has(&e.Item) || bytes.Equal(e.Item.Key, first.GetKey()) }
		if err := q.awaitChange(ctx, []byte(line), model.PrefixEnd([]byte(line)), header.Revision, counts); err != nil {
			return err
		}
	}
}
