package etcd

import (
	"context"
	"net"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/trio"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Bare is a server for etcd's client that stores nothing and answers at once. It shows the cost of
// gRPC and the client, which is an upper bound for any store behind them.
type Bare struct{}

// Info describes the system.
func (Bare) Info() load.Info {
	return load.Info{Name: "grpc-alone", Variant: true, Flushes: "nothing", Shapes: remoteShapes,
		Kinds: []load.Kind{load.Put, load.Get, load.Range, load.Coordinate},
		Settings: []string{
			"no store: a get returns the most recent put, and a range repeats that put up to its limit",
			"every put is sent to every watcher; leases, sessions and locks are not supported",
		}}
}

// Start starts three servers, of which the first is called.
func (b Bare) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	return startOther(ctx, b.Info().Name, openBare, setup)
}

// OpenNode opens a server in a process of its own.
func (Bare) OpenNode(ctx context.Context, spec string) (load.Node, error) {
	return trio.Serve(ctx, openBare, spec)
}

// bareNode is a trio.Member.
type bareNode struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	first  bool
	server *grpc.Server

	mu      sync.Mutex
	last    *mvccpb.KeyValue
	watches map[pb.Watch_WatchServer]int64 // how many each stream has
}

// bareHeader is as long as a real one.
var bareHeader = &pb.ResponseHeader{ClusterId: 1 << 63, MemberId: 1 << 63, Revision: 1 << 16, RaftTerm: 1}

func openBare(_ context.Context, spec trio.Spec) (*bareNode, error) {
	l, err := net.Listen("tcp", spec.Address(clientAddress))
	if err != nil {
		return nil, err
	}
	n := &bareNode{
		first: spec.Node == 0, server: grpc.NewServer(grpc.NumStreamWorkers(256)), last: &mvccpb.KeyValue{},
		watches: map[pb.Watch_WatchServer]int64{},
	}
	pb.RegisterKVServer(n.server, n)
	pb.RegisterWatchServer(n.server, n)
	go func() { _ = n.server.Serve(l) }() // until Close
	return n, nil
}

func (n *bareNode) Put(_ context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last = &mvccpb.KeyValue{
		Key: r.Key, Value: r.Value, CreateRevision: 1, ModRevision: n.last.ModRevision + 1, Version: 1,
	}
	for stream, watches := range n.watches {
		for id := range watches {
			// Watch detects when the stream ends.
			_ = stream.Send(&pb.WatchResponse{Header: bareHeader, WatchId: id, Events: []*mvccpb.Event{{Kv: n.last}}})
		}
	}
	return &pb.PutResponse{Header: bareHeader}, nil
}

func (n *bareNode) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &pb.RangeResponse{
		Header: bareHeader, Kvs: slices.Repeat([]*mvccpb.KeyValue{n.last}, int(max(r.Limit, 1))),
	}, nil
}

func (n *bareNode) Watch(stream pb.Watch_WatchServer) error {
	for {
		r, err := stream.Recv()
		n.mu.Lock()
		if r.GetCreateRequest() != nil {
			err = stream.Send(&pb.WatchResponse{Header: bareHeader, WatchId: n.watches[stream], Created: true})
			n.watches[stream]++
		}
		if err != nil {
			delete(n.watches, stream)
		}
		n.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

func (n *bareNode) Leads(int) bool                           { return n.first }
func (n *bareNode) HandOver(context.Context, int, int) error { return load.ErrUnsupported }
func (n *bareNode) Applied(int) uint64                       { return 0 }
func (n *bareNode) Close() error                             { n.server.Stop(); return nil }
