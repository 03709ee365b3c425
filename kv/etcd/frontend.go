package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// PortOptions configure the etcd port of a kv.Host. Zero values mean the defaults.
type PortOptions struct {
	// Address is where to listen, host:port. Required, unless Listener is set.
	Address string
	// Listener is an open listener to use instead of Address. The host closes the listener.
	Listener net.Listener
	// Advertise is the host:port at which clients can reach this port. It appears in the response
	// to etcd's MemberList RPC. Default: the listener's address.
	Advertise string
	// Store names the store to serve. Default: the store with the lowest group ID.
	Store string
	// MaxConns limits the port's connections; see Options.MaxConns.
	MaxConns int
	// Limits bound the size of requests.
	Limits Limits
	// ExplicitAuth keeps authentication disabled when the first user is added through this port;
	// see [Options.ExplicitAuth]. TLS12 makes the port accept TLS 1.2 in addition to TLS 1.3.
	ExplicitAuth, TLS12 bool
}

// Frontend serves one store of a kv.Host to etcd's clients:
//
//	Frontends: []kv.Frontend{etcd.Frontend(etcd.PortOptions{Address: ":2379"})}
//
// The port uses the node's TLS certificate, if the node has one. Otherwise it must be on loopback,
// unless the host has Insecure. If the host also has a port for LedgerKV's own clients (see
// [server.Frontend]), the two ports share users, quotas and metrics.
// Until the host has opened the store, the port closes each connection at once, so that clients try
// another member. To get the port's advertised address, pass "etcd" to [kv.Host.Addr].
func Frontend(port PortOptions) kv.Frontend {
	settings := port // The host compares the endpoint itself.
	settings.Address = ""
	settings.Advertise = ""
	settings.Listener = nil
	return kv.Frontend{
		Settings: settings,
		Endpoints: []kv.Endpoint{
			{Name: "etcd", Address: port.Address, Listener: port.Listener, Advertise: port.Advertise},
		},
		Validate: func(host kv.HostOptions) error {
			store, err := port.store(host)
			err = errors.Join(err, port.Limits.validate(maxEntry(host, store)))
			if port.MaxConns < 0 {
				err = errors.Join(err, fmt.Errorf("etcd: PortOptions.MaxConns is negative: %d", port.MaxConns))
			}
			return err
		},
		Groups: func(host kv.HostOptions) []string {
			store, _ := port.store(host) // Validate reports the error.
			return []string{store}
		},
		Start: func(h *kv.Host) (kv.FrontendServer, error) {
			store, err := port.store(h.Options())
			return &frontend{host: h, store: store, port: port, closed: make(chan struct{})}, err
		},
	}
}

// store returns the name of the store to serve.
func (p PortOptions) store(host kv.HostOptions) (string, error) {
	stores := slices.DeleteFunc(slices.Clone(host.Groups), func(g kv.GroupOptions) bool {
		return !g.Store || (p.Store != "" && g.Name != p.Store)
	})
	switch {
	case len(stores) > 0:
		return slices.MinFunc(stores, func(a, b kv.GroupOptions) int { return cmp.Compare(a.ID, b.ID) }).Name, nil
	case p.Store != "":
		return "", fmt.Errorf("etcd: PortOptions.Store is %q, expected the name of a store", p.Store)
	}
	return "", errors.New("etcd: the etcd port needs a key-value group, and the node has none")
}

// inheritFromHost names the server after the node that runs its store. Otherwise every member of a
// cluster would call itself "n1". It warns if this would be the node's only port without TLS.
func (o *Options) inheritFromHost() {
	n := o.Store.Host().Options().Node
	o.Node, o.Cluster = cmp.Or(o.Node, string(n.ID)), cmp.Or(o.Cluster, n.Cluster, "ledgerkv")
	o.Insecure = o.Insecure || n.Insecure
	if o.TLS == nil && n.TLS != nil {
		n.Logger.Warn("the node requires TLS, but its etcd port does not: set etcd.Options.TLS, or use etcd.Frontend")
	}
}

// frontend runs a Server once its store is open.
type frontend struct {
	host     *kv.Host
	store    string
	port     PortOptions
	server   atomic.Pointer[Server]
	closing  sync.Once
	closed   chan struct{}
	closeErr error
}

func (f *frontend) Update() error {
	store := f.host.Store(f.store)
	if store == nil || f.server.Load() != nil {
		return nil
	}
	n := f.host.Options().Node
	s, err := New(Options{
		Store: store, Node: string(n.ID), Cluster: n.Cluster, Address: f.host.Addr("etcd"), TLS: n.TLS,
		Server: server.Of(f.host), Members: f.members, MaxConns: f.port.MaxConns, Logger: n.Logger,
		ExplicitAuth: f.port.ExplicitAuth, TLS12: f.port.TLS12, Limits: f.port.Limits,
	})
	f.server.Store(s)
	return err
}

// replayWait is how long a member list waits for addresses that a restarted node has not replayed.
const replayWait = 3 * time.Second

// members returns the store's members, with the etcd addresses that they have recorded in it. The address of
// a member that has no record yet is learned through its client port.
func (f *frontend) members(ctx context.Context) []Member {
	store := f.host.Store(f.store)
	members := recordedMembers(store)
	unknown := func(m Member) bool { return m.Address == "" && m.Name != string(f.host.Options().Node.ID) }
	if !slices.ContainsFunc(members, unknown) {
		return members
	}
	awaitReplay(ctx, store.Group())
	members = recordedMembers(store)
	if s := server.Of(f.host); s != nil && slices.ContainsFunc(members, unknown) {
		reports := s.Internal().Reports(ctx)
		for i, m := range members {
			members[i].Address = cmp.Or(m.Address, reports[m.Name].Etcd)
		}
	}
	return members
}

// awaitReplay waits up to replayWait for the replay of the log, which needs a leader after a crash.
func awaitReplay(ctx context.Context, group *node.Group) {
	ctx, cancel := context.WithTimeout(ctx, replayWait)
	defer cancel()
	for errors.Is(group.WaitReplayed(ctx), node.ErrNotReady) {
		if clock.Sleep(ctx, 50*time.Millisecond) != nil {
			return
		}
	}
}

func recordedMembers(store *kv.Store) (members []Member) {
	c, recorded := store.Members().Configuration, kvmachine.RecordedSettings(kvmachine.Of(bridge.Group(store.Group())))
	for _, m := range c.Members {
		name := string(clusterinfo.Label(c, m.ID))
		peer := clusterinfo.PeerAddress(bridge.Node(store.Host().Node()), m.ID, m.Address)
		members = append(members,
			Member{Name: name, Address: recorded[string(m.ID)].Etcd, Peer: cmp.Or(peer, name), Learner: !m.Voter})
	}
	return members
}

func (f *frontend) Serve(_ string, l net.Listener) error {
	for {
		conn, err := l.Accept()
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) { // temporarily out of file descriptors
			select {
			case <-time.After(100 * time.Millisecond):
				continue
			case <-f.closed:
			}
		}
		if err != nil {
			return err
		}
		if s := f.server.Load(); s != nil {
			defer conn.Close() // in case the server was closed before it took the connection
			return s.Serve(&startedListener{Listener: l, first: conn})
		}
		_ = conn.Close() // the client tries another member
	}
}

// startedListener is a listener whose first connection has already been accepted.
type startedListener struct {
	net.Listener
	first net.Conn
}

func (l *startedListener) Accept() (net.Conn, error) {
	if conn := l.first; conn != nil {
		l.first = nil
		return conn, nil
	}
	return l.Listener.Accept()
}

func (f *frontend) Shutdown(context.Context) error {
	_ = f.Close() // it waits for running requests; the host's own call receives the error
	return nil
}

func (f *frontend) Close() error {
	f.closing.Do(func() {
		close(f.closed)
		if s := f.server.Load(); s != nil {
			f.closeErr = s.Close()
		}
	})
	return f.closeErr
}
