package routing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/node"
)

// Disconnect closes the connections to the other nodes, for good.
func (r *Router) Disconnect() {
	r.mu.Lock()
	r.closed = true
	c := r.client
	r.client = nil
	r.mu.Unlock()
	if c != nil {
		_ = c.Close() // It never fails.
	}
}

var (
	errNoClientPort = fault.Permanent("no other node has a client port: " +
		"add server.Frontend to the Frontends of every node")
	errBadClientPort = fault.Permanent("a node's Client address is malformed")
)

// HasRemotes reports whether calls can go to other nodes. It does not block.
func (r *Router) HasRemotes() bool { return r.ensureClient() == nil }

// ensureClient opens the client once another node has a client port, or returns why it can't. It does not block.
func (r *Router) ensureClient() error {
	if r.remotes.Load() != nil {
		return nil
	}
	others := r.Endpoints()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client != nil {
		return nil
	}
	if len(others) == 0 || r.closed {
		return errNoClientPort
	}
	// Configure this node's own address, if it has one. A client keeps its configured endpoints for ever, so it would
	// go on dialing a peer that has left. It learns the peers from Endpoints instead.
	n := r.life.Node()
	first := cmp.Or(listen.WithHostOf(n.ClientOf(n.ID()), ""), others[0])
	c, err := client.Open(client.Options{Endpoints: []string{first}, Agent: "node " + r.Name(), Dial: r.dial})
	if err != nil {
		return fmt.Errorf("%w: %w", errBadClientPort, err)
	}
	r.client = c
	r.remotes.Store(new(c.Internal().WorkFor(r)))
	return nil
}

// knownStores has the results of KnownID for groups that exist, while node.Node.ClusterChanged returns asOf.
type knownStores struct {
	asOf <-chan struct{}
	ids  sync.Map
}

// KnownID implements handle.Remotes. Each new handle calls it, so its results are kept.
func (r *Router) KnownID(name string) (id uint64) {
	n := r.life.Node()
	if n == nil {
		return 0
	}
	known := r.known.Load()
	if now := n.ClusterChanged(); known == nil || known.asOf != now {
		known = &knownStores{asOf: now}
		r.known.Store(known)
	}
	if found, ok := known.ids.Load(name); ok {
		return found.(uint64)
	}
	named := n.Finder.Named(name)
	for _, g := range named {
		if g.Placement != nil { // The IDs of declared groups are the user's choice, so a higher one means nothing.
			id = max(id, uint64(g.ID))
		}
	}
	if len(named) > 0 {
		known.ids.Store(strings.Clone(name), id)
	}
	return id
}

// Open implements handle.Remotes. REQUIRES: ensureClient.
func (r *Router) Open(name string, id *atomic.Uint64) handle.Store {
	return (*r.remotes.Load()).Open(name, id)
}

// Forget implements handle.Remotes.
func (r *Router) Forget(name string, id uint64) {
	if remotes := r.remotes.Load(); remotes != nil {
		(*remotes).Forget(name, id)
	}
}

// Name implements handle.Node.
func (r *Router) Name() string { return string(r.life.Node().ID().Name()) }

// Lineage implements handle.Node.
func (r *Router) Lineage() []string { return r.life.Node().Lineage() }

// Endpoints implements handle.Node.
func (r *Router) Endpoints() []string {
	n := r.life.Node()
	if n == nil {
		return nil
	}
	var connected, others []string
	for _, p := range n.Peers() {
		switch address := listen.WithHostOf(n.ClientOf(p.ID), cmp.Or(p.Addresses...)); {
		case address == "":
		case p.Connected:
			connected = append(connected, address)
		default:
			others = append(others, address)
		}
	}
	if len(connected) == 0 { // The node is cut off or was removed, so it can't tell who is running.
		return others
	}
	return connected
}

// dial connects to a client port. As on the peer port, the certificate must name a node, and need not name the address.
func (r *Router) dial(ctx context.Context, address string) (net.Conn, error) {
	if dial := r.opts.Dial; dial != nil {
		return dial(ctx, address)
	}
	opts := r.opts.Node
	if opts.TLS == nil {
		return lookup.Dial(ctx, address)
	}
	conn, err := opts.TLS.DialPeer(ctx, address)
	if err != nil {
		return nil, err
	}
	n := r.life.Node()
	known := []node.NodeID{n.ID()}
	for _, p := range n.Peers() {
		known = append(known, p.ID)
	}
	for _, member := range n.Finder.Nodes() { // A removed node has no peers, but still has its catalog.
		known = append(known, member.ID)
	}
	for _, id := range known {
		if opts.TLS.CheckNode(conn, string(id.Name()), cmp.Or(opts.Cluster, "ledgerkv")) == nil {
			return conn, nil
		}
	}
	return nil, errors.Join(errors.New("its certificate names no node of this cluster"), conn.Close())
}
