package etcd

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/trio"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv"
	gateway "github.com/ledgerkv/ledgerkv/kv/etcd"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Gateway is LedgerKV's port for etcd's clients, called exactly as etcd is.
type Gateway struct{ Engine kv.EngineKind }

// Info describes the system.
func (g Gateway) Info() load.Info {
	return load.Info{Name: "ledgerkv-etcd-" + string(g.Engine), Family: "ledgerkv", Variant: true,
		Flushes: "the log of a quorum, fdatasync", Durable: true,
		Settings: []string{"package kv/etcd, called by etcd's client over gRPC"},
		Shapes:   remoteShapes, Kinds: System{}.Info().Kinds}
}

// Start starts a cluster on the data in setup.Dir.
func (g Gateway) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	return startOther(ctx, g.Info().Name, g.open, setup)
}

// OpenNode opens a node in a process of its own.
func (g Gateway) OpenNode(ctx context.Context, spec string) (load.Node, error) {
	return trio.Serve(ctx, g.open, spec)
}

// gatewayNode is a trio.Member.
type gatewayNode struct {
	store  *kv.Store
	server *gateway.Server
	served chan error
}

func (g Gateway) open(_ context.Context, spec trio.Spec) (*gatewayNode, error) {
	opts := kv.Options{
		Dir: spec.Dir, Node: kv.NodeID(memberName(spec.Node)), Engine: g.Engine,
		Logger: slog.New(slog.DiscardHandler),
	}
	for i, addresses := range spec.Addresses {
		opts.Peers = append(opts.Peers, kv.Peer{ID: kv.NodeID(memberName(i)), Address: addresses[peerAddress]})
	}
	l, err := net.Listen("tcp", spec.Address(clientAddress))
	if err != nil {
		return nil, err
	}
	n := &gatewayNode{served: make(chan error, 1)}
	if n.store, err = kv.Open(opts); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if n.server, err = gateway.New(gateway.Options{
		Store: n.store, Node: string(opts.Node), MaxConns: 1 << 14, Logger: opts.Logger,
	}); err != nil {
		return nil, errors.Join(err, n.store.Close(), l.Close())
	}
	go func() { n.served <- n.server.Serve(l) }()
	return n, nil
}

func (n *gatewayNode) Leads(int) bool { return n.store.Group().Role().Role == raft.Leader }

func (n *gatewayNode) HandOver(ctx context.Context, _, to int) error {
	return n.store.Transfer(ctx, kv.NodeID(memberName(to)))
}

func (n *gatewayNode) Applied(int) uint64 { return uint64(n.store.Group().Applied()) }

func (n *gatewayNode) Close() error {
	return errors.Join(n.server.Close(), <-n.served, n.store.Close())
}
