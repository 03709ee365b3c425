package etcd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/trio"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// remote calls the members over gRPC.
type remote[M trio.Member] struct {
	*trio.Cluster[M]
	clients []*clientv3.Client
	all     []string
	widened atomic.Bool // the clients know all members, not just the leader
	// sessions has each caller's session, by its number.
	sessions sync.Map
}

// newRemote connects clients to the leader.
func newRemote[M trio.Member](ctx context.Context, c *trio.Cluster[M], specs []trio.Spec) (*remote[M], error) {
	r := &remote[M]{Cluster: c, clients: make([]*clientv3.Client, specs[0].Setup.RemoteClients())}
	for _, s := range specs {
		r.all = append(r.all, "http://"+s.Address(clientAddress))
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	for i := range r.clients {
		r.clients[i], err = clientv3.New(clientv3.Config{Endpoints: r.all[leader : leader+1], Logger: zap.NewNop()})
		if err == nil {
			_, err = r.clients[i].Get(ctx, "bench/connected") // it connects at the first request
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("etcd: connecting a client to %s: %w", r.all[leader], err), r.disconnect())
		}
	}
	return r, nil
}

func (r *remote[M]) disconnect() error {
	var errs []error
	for _, c := range r.clients {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

func (r *remote[M]) Close() error { return errors.Join(r.disconnect(), r.Cluster.Close()) }

func (r *remote[M]) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	do := func() (load.Done, error) { return call(ctx, r.clients[op.Worker%len(r.clients)], op) }
	if op.Kind == load.Lock || op.Kind == load.SessionPut {
		do = func() (load.Done, error) { return r.coordinate(ctx, op) }
	}
	done, err := do()
	// The leader may be down or hanging.
	if err != nil && !errors.Is(err, load.ErrUnsupported) && r.widened.CompareAndSwap(false, true) {
		for _, c := range r.clients {
			c.SetEndpoints(r.all...)
		}
	}
	return done, err
}

func call(ctx context.Context, c *clientv3.Client, op *load.Op) (load.Done, error) {
	switch op.Kind {
	case load.Put:
		_, err := c.Put(ctx, string(op.Key), string(op.Value), clientv3.WithLease(clientv3.LeaseID(op.Lease)))
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.Get:
		return readClient(c.Get(ctx, string(op.Key)))
	case load.GetLocal:
		return readClient(c.Get(ctx, string(op.Key), clientv3.WithSerializable()))
	case load.Range:
		return readClient(c.Get(ctx, string(op.Key), clientv3.WithFromKey(), clientv3.WithLimit(int64(op.Limit))))
	case load.Transfer:
		return transfer(ctx, c, op)
	case load.Txn:
		value := string(op.Value)
		var puts []clientv3.Op
		for _, key := range op.Keys {
			puts = append(puts, clientv3.OpPut(string(key), value, clientv3.WithLease(clientv3.LeaseID(op.Lease))))
		}
		_, err := c.Txn(ctx).Then(puts...).Commit()
		return load.Done{Items: len(op.Keys), Bytes: len(op.Keys) * len(op.Value)}, err
	}
	return load.Done{}, load.ErrUnsupported
}

func readClient(found *clientv3.GetResponse, err error) (load.Done, error) {
	return read((*pb.RangeResponse)(found), err)
}
