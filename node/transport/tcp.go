package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
)

// TCPOptions are the settings of a TCP transport. Zero values mean the defaults.
type TCPOptions struct {
	// Address is the address to listen on, as host:port. It is required. Port 0 selects a free
	// port; TCP.Addr returns the resulting address.
	Address string
	// Listen creates the listener, and Dial creates outgoing connections. By default both use TCP.
	// The default Listen binds an IP address or localhost as given. For any other host name, it binds
	// a non-loopback address of this machine to which the name resolves. If there is no such address,
	// it binds all interfaces. Dial must return when its context is done, because TCP.Close waits for
	// Dial to return.
	Listen func(address string) (net.Listener, error)
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	// TLS, if not nil, encrypts the connections that the default Listen and Dial functions create.
	// The transport then also verifies the peers' certificates. If secure.Options.AcceptPlain is set,
	// peers without TLS are allowed too.
	TLS *secure.Identity
	// Insecure lets the default Listen bind an address other than loopback without TLS.
	Insecure bool
	// limits bound a frame. The defaults fit every frame that a node sends, and only tests set others.
	limits wire.Limits
	// HandshakeTimeout limits the wait for a peer's side of a handshake, including the peer's call
	// of Handler.Admit. If a peer has n addresses, dialing one of them times out after
	// HandshakeTimeout/n. Default 10 s.
	HandshakeTimeout time.Duration
	// Timeout is how long a peer may take to answer a ping, or to read a batch of frames, before its
	// connection is closed. For a batch, the timeout is extended by one second per MiB of data. The
	// timeout starts again whenever the peer reports that it has received more of the data. An
	// incoming connection is closed if nothing arrives on it for about Timeout plus PingInterval.
	// Default 5 s.
	Timeout time.Duration
	// PingInterval is the time between pings on a link. It must not exceed half of Timeout. The
	// default is 1 s or half of Timeout, whichever is shorter.
	PingInterval time.Duration
	// The delay between attempts to dial a peer starts at RedialMin and doubles up to RedialMax.
	// Each delay is randomly shortened by up to half. RedialMin defaults to 20 ms. RedialMax
	// defaults to 1 s or RedialMin, whichever is longer. The delay ends early if that peer connects
	// to this node.
	RedialMin, RedialMax time.Duration
	// MaxHandshakes limits the number of accepted connections that have not completed their
	// handshake. Connections beyond the limit are closed. One host can use at most three quarters
	// of the limit. Default 64.
	MaxHandshakes int
	// Logger receives messages about unreachable peers and about the listener. By default nothing
	// is logged.
	Logger *slog.Logger
}

// keepAlive lets the system detect dead connections; pings detect dead peers.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

func (o TCPOptions) withDefaults() TCPOptions {
	setDefault := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	setDefault(&o.HandshakeTimeout, 10*time.Second)
	setDefault(&o.Timeout, 5*time.Second)
	setDefault(&o.PingInterval, min(time.Second, o.Timeout/2))
	setDefault(&o.RedialMin, 20*time.Millisecond)
	setDefault(&o.RedialMax, max(time.Second, o.RedialMin))
	if o.MaxHandshakes == 0 {
		o.MaxHandshakes = 64
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Listen == nil {
		o.Listen = o.listen
	}
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if o.TLS != nil {
				return o.TLS.DialPeer(ctx, address)
			}
			return lookup.Dial(ctx, address)
		}
	} else {
		dial := o.Dial
		callback := &fault.Callback{Name: "TCPOptions.Dial", Log: o.Logger}
		o.Dial = func(ctx context.Context, address string) (conn net.Conn, err error) {
			if callback.Run(func() { conn, err = dial(ctx, address) }) != nil {
				return nil, errors.New("TCPOptions.Dial has panicked; the log has its stack")
			}
			return conn, err
		}
	}
	return o
}

// listen is the default of Listen.
func (o TCPOptions) listen(address string) (net.Listener, error) {
	l, err := listen.Open("peer", address, listen.SecurityOf(o.TLS, o.Insecure), o.Logger)
	if err != nil {
		return nil, err
	}
	return o.TLS.Listener(l, secure.ForPeers, nil), nil
}

// Validate checks the options, and returns all the problems that it finds in one error.
func (o TCPOptions) validate() error {
	var faults []error
	if o.Address == "" {
		faults = append(faults, errors.New("expected an Address of the form host:port, found none"))
	}
	d := o.withDefaults()
	if d.HandshakeTimeout < 0 || d.Timeout < 0 || d.PingInterval < 0 || d.RedialMin < 0 || d.MaxHandshakes < 0 {
		faults = append(faults, errors.New("expected no negative time or number"))
	}
	if d.PingInterval > d.Timeout/2 {
		faults = append(faults, fmt.Errorf("expected a PingInterval of at most half of Timeout (%v), found %v",
			d.Timeout, d.PingInterval))
	}
	if d.RedialMin > d.RedialMax {
		faults = append(faults, fmt.Errorf("expected a RedialMin of at most RedialMax (%v), found %v",
			d.RedialMax, d.RedialMin))
	}
	if len(faults) == 0 {
		return nil
	}
	return fmt.Errorf("transport: bad options: %w", errors.Join(faults...))
}

// linkKey names a link: a peer and what the connection is for.
type linkKey struct {
	peer  raft.NodeID
	class Class
}

// TCP implements [Transport] with TCP connections.
type TCP struct {
	// bodies are the frame bodies that the handler has recycled.
	bodies   wire.Pool
	opts     TCPOptions
	flushLog func()
	listener net.Listener
	ctx      context.Context
	cancel   context.CancelFunc
	// goroutines counts all of them. Add is called under mu with closed unset, or by a goroutine that
	// is counted.
	goroutines sync.WaitGroup
	// links is replaced, never changed, so that Send takes no lock. Writers hold mu.
	links atomic.Pointer[map[linkKey]*link]
	// handshakes counts the accepted connections that have not been admitted yet.
	handshakes *listen.Quota

	// hello and handler are set by Start before any goroutine runs.
	hello   Hello
	handler Handler

	closed atomic.Bool // set under mu
	mu     sync.Mutex
	// guarded by mu:
	started bool
	peers   map[raft.NodeID][]string
	// stopping holds links that were stopped and may not have ended yet.
	stopping map[linkKey]*link
	// accepted holds every connection that came in, inbound those that are admitted.
	accepted map[net.Conn]struct{}
	inbound  map[linkKey]*inbound
	searches map[searchKey]*hostSearch
}

var _ Transport = (*TCP)(nil)

// NewTCP returns a transport that has already bound its port, so that Addr is known and a port
// conflict is reported immediately. The transport accepts connections after Start. Close releases
// the port.
func NewTCP(opts TCPOptions) (*TCP, error) {
	if err := opts.validate(); err != nil {
		return nil, err
	}
	opts = opts.withDefaults()
	listener, err := opts.Listen(opts.Address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("transport: expected to listen on %s, found the port in use: "+
			"stop the process that has it or choose another address: %w",
			opts.Address, err)
	}
	if err != nil {
		return nil, fmt.Errorf("transport: expected to listen on %s: %w", opts.Address, err)
	}
	var flushLog func()
	opts.Logger, flushLog = logging.Queued(opts.Logger)
	t := &TCP{
		opts:       opts,
		flushLog:   flushLog,
		listener:   listener,
		handshakes: listen.NewQuota(opts.MaxHandshakes),
		stopping:   make(map[linkKey]*link),
		accepted:   make(map[net.Conn]struct{}),
		inbound:    make(map[linkKey]*inbound),
		searches:   make(map[searchKey]*hostSearch),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.links.Store(&map[linkKey]*link{})
	return t, nil
}

// Addr returns the listener's address.
func (t *TCP) Addr() string { return t.listener.Addr().String() }

// Start implements Transport.
func (t *TCP) Start(hello Hello, handler Handler) error {
	hello, err := PrepareHello(hello, handler)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed.Load() {
		return ErrClosed
	}
	if t.started {
		return errors.New("transport: expected one call of Start, found another")
	}
	t.started, t.hello, t.handler = true, hello, handler
	t.goroutines.Add(1)
	go t.acceptAll()
	t.dialPeers()
	return nil
}

// SetPeers implements Transport.
func (t *TCP) SetPeers(peers map[raft.NodeID][]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.peers
	t.peers = maps.Clone(peers)
	for id, addresses := range peers {
		t.peers[id] = slices.Clone(addresses)
	}
	for key, l := range *t.links.Load() {
		for _, address := range peers[key.peer] {
			if !slices.Contains(before[key.peer], address) {
				l.fresh = address
				l.skipStalledDial()
			}
		}
	}
	if t.started && !t.closed.Load() {
		t.dialPeers()
	}
}

// dialPeers starts and stops links to match t.peers. The caller holds mu.
func (t *TCP) dialPeers() {
	old := *t.links.Load()
	links := make(map[linkKey]*link, len(t.peers)*len(Classes))
	for id := range t.peers {
		if id == t.hello.Node {
			continue
		}
		for _, class := range Classes {
			key := linkKey{id, class}
			if links[key] = old[key]; links[key] == nil {
				links[key] = t.newLink(key)
			}
		}
	}
	for key, l := range old {
		if links[key] != l {
			t.stopping[key] = l
			l.stop(ErrRemoved)
		}
	}
	t.links.Store(&links)
	for key, l := range links {
		if old[key] != l {
			l.previous = t.stopping[key]
			t.goroutines.Add(1)
			go l.run()
		}
	}
}

// Send implements Transport.
func (t *TCP) Send(to raft.NodeID, c Class, frames []Frame) error {
	if l, ok := (*t.links.Load())[linkKey{to, c}]; ok {
		if o := l.up.Load(); o != nil {
			return o.send(frames)
		}
	}
	if t.closed.Load() {
		return ErrClosed
	}
	return ErrNotConnected
}

// Recycle implements Recycler.
func (t *TCP) Recycle(body []byte) { t.bodies.Put(body) }

// Close implements Transport. It is idempotent.
func (t *TCP) Close() error {
	t.mu.Lock()
	first := !t.closed.Swap(true)
	var err error
	if first {
		t.cancel()
		err = listen.Close(t.listener)
		for _, l := range *t.links.Load() {
			l.stop(ErrClosed)
		}
		for conn := range t.accepted {
			_ = wire.Close(conn)
		}
	}
	t.mu.Unlock()
	t.goroutines.Wait()
	t.flushLog()
	if err != nil {
		return fmt.Errorf("transport: closing the listener: %w", err)
	}
	return nil
}

// tune sets the options of a TCP connection. It leaves other kinds of connections unchanged.
func tune(conn net.Conn) {
	if secured, ok := conn.(*secure.Conn); ok {
		conn = secured.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetNoDelay(true)
		_ = tcp.SetKeepAliveConfig(keepAlive)
	}
}

// reportRefusal tells the handler if err is a refusal, and reports whether it is.
func (t *TCP) reportRefusal(err error) bool {
	var r *refusal
	if !errors.As(err, &r) {
		return false
	}
	if !t.closed.Load() {
		t.handler.Refused(r.peer, r.Error())
	}
	return true
}
