package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Handler serves requests.
type Handler interface {
	// Handle serves one request. It returns a value of the verb's result type, or an error,
	// preferably an *Error. It may block, but must return soon after ctx is done, which means that
	// the client's timeout has nearly expired or the client has gone. Returning ctx's error means
	// that nothing was done. A write whose outcome is unknown must end with CodeUncertain. A
	// streaming verb sends its parts with call.Send, and its result is not sent.
	Handle(ctx context.Context, call *Call) (result Message, err error)
}

// ServerOptions are the settings of a Server. Zero values mean the defaults.
type ServerOptions struct {
	// Cluster and Node are sent to clients in the handshake. Clients of another cluster are refused.
	Cluster string
	Node    string
	// TLS checks the certificates of clients that say that they are nodes. May be nil.
	TLS *secure.Identity
	// Lineage returns Welcome.Lineage and Welcome.Timeline. It must not block. May be nil.
	Lineage func() ([]string, uint64)
	// Members returns the cluster's nodes, which Shutdown passes on to the clients. May be nil.
	Members func() *MembersResult
	// Handler is required.
	Handler Handler
	// Answered is called once for each request, with the code that the client gets, even if the
	// Handler never saw the request. The normal end of a request whose Verb.Lasts is reported as
	// CodeOK. It must not block. May be nil.
	Answered func(verb Verb, code Code)
	// Log receives connection events. By default nothing is logged.
	Log *slog.Logger
	// MaxConns bounds the connections. Default 1,024. Up to MaxSurplus more may be open: those of
	// members, those that only ask for the status, and those that are being refused with a reason.
	// MaxSurplus defaults to MaxConns.
	MaxConns   int
	MaxSurplus int
	// IsMember reports whether a node is a member of the cluster. It must not block. May be nil.
	IsMember func(name string) bool
	// ConnsReason explains the limit and what to do about it. Refused clients receive it together
	// with MaxConns. May be empty.
	ConnsReason string
	// Surplus is called for each connection that is refused because there are too many. It must not
	// block. May be nil.
	Surplus func()
	// Budget bounds the memory of requests and answers. While it has none for a request, nothing more
	// is read from that connection. Default: a budget of the server's own.
	Budget *budget.Budget
	// MaxDecodedBytes bounds the memory charged for one transaction or membership change. Larger
	// ones get CodeTooLarge. Default 48 MiB, which is enough for any transaction that the store
	// accepts.
	MaxDecodedBytes int
	// MaxStreams bounds the watches on a connection, and separately its log followers. Further ones get
	// CodeBusy. Default 16,384, so that one client can follow every log of a cluster.
	MaxStreams int
	// MaxFrame bounds a request's or an answer's body, in bytes. Default DefaultMaxFrame.
	MaxFrame int
	// HelloTimeout bounds the handshake of a new connection. Default 5 s.
	HelloTimeout time.Duration
	// BodyTimeout is how long a request body of more than 64 KiB may take to arrive, and as much
	// again for each MiB. Default 10 s.
	BodyTimeout time.Duration
	// IdleTimeout is roughly how long a connection may stay open without a running request. It is
	// then closed as in Shutdown, and the client reconnects for its next request. Default 10 min.
	IdleTimeout time.Duration
	// LingerTimeout bounds the time that a client has to close its connection after a Shutdown's last
	// answer. Default 2 s.
	LingerTimeout time.Duration
	// WriteTimeout is how long a client may read nothing before it is disconnected. A large answer gets
	// as much again for each MiB. Default 20 s.
	WriteTimeout time.Duration
}

func (o ServerOptions) withDefaults() ServerOptions {
	orDefault(&o.MaxConns, 1024)
	orDefault(&o.MaxSurplus, o.MaxConns)
	orDefault(&o.MaxDecodedBytes, 48<<20)
	orDefault(&o.MaxStreams, 16<<10)
	orDefault(&o.MaxFrame, DefaultMaxFrame)
	orDefault(&o.HelloTimeout, 5*time.Second)
	orDefault(&o.BodyTimeout, 10*time.Second)
	orDefault(&o.IdleTimeout, 10*time.Minute)
	orDefault(&o.LingerTimeout, 2*time.Second)
	orDefault(&o.WriteTimeout, 20*time.Second)
	if o.Budget == nil {
		o.Budget = budget.New(0)
	}
	if o.Answered == nil {
		o.Answered = func(Verb, Code) {}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Server serves the client port of a node. All methods are safe for concurrent use.
type Server struct {
	opts    ServerOptions
	wg      sync.WaitGroup
	stop    chan struct{}
	warned  Warnings
	workers workerPool

	mu        sync.Mutex
	listeners map[net.Listener]bool
	conns     map[*serverConn]bool
	slots     slots
	stopping  bool
	watching  bool // closeIdle runs
}

// NewServer makes a server. REQUIRES: opts.Handler is set.
func NewServer(opts ServerOptions) *Server {
	if opts.Handler == nil {
		panic("rpc: NewServer without a Handler")
	}
	opts = opts.withDefaults()
	return &Server{
		opts:      opts,
		slots:     slots{limit: opts.MaxConns, maxSurplus: opts.MaxSurplus, regular: map[*serverConn]bool{}},
		stop:      make(chan struct{}),
		listeners: map[net.Listener]bool{},
		conns:     map[*serverConn]bool{},
	}
}

// Serve accepts connections from a listener until Shutdown or Close, and then returns ErrClosed. It
// returns earlier if the listener fails. It always closes the listener.
func (s *Server) Serve(l net.Listener) error {
	defer listen.Close(l)
	if !s.trackListener(l, true) {
		return ErrClosed
	}
	defer s.trackListener(l, false)
	const firstWait, longestWait = 5 * time.Millisecond, time.Second
	wait := firstWait
	for {
		conn, err := l.Accept()
		if err == nil {
			wait = firstWait
			s.serveConn(conn)
			continue
		}
		select {
		case <-s.stop:
			return ErrClosed
		default:
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("rpc: accepting connections at %s: %w", l.Addr(), err)
		}
		// The error is temporary, such as running out of file descriptors.
		s.opts.Log.Warn("accepting a connection failed; trying again", "address", l.Addr(), "err", err, "wait", wait)
		select {
		case <-time.After(wait):
			wait = min(2*wait, longestWait)
		case <-s.stop:
			return ErrClosed
		}
	}
}

// trackListener adds a listener, or removes it. It returns false when the server is stopping.
func (s *Server) trackListener(l net.Listener, on bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !on {
		delete(s.listeners, l)
		return true
	}
	if s.stopping {
		return false
	}
	s.listeners[l] = true
	if !s.watching {
		s.watching = true
		s.wg.Go(s.closeIdle)
	}
	return true
}

// serveConn serves a connection on goroutines of its own.
func (s *Server) serveConn(conn net.Conn) {
	c := newServerConn(s, conn)
	displaced, ok := s.addConn(c)
	if !ok {
		c.fail(ErrClosed)
		return
	}
	if displaced != nil {
		s.reportSurplus()
		s.warn(displaced.conn, "a connection was closed at once: there are too many even to send each a refusal",
			"allowed", s.opts.MaxConns, "reason", s.opts.ConnsReason)
		displaced.fail(errDisplaced)
	}
	go func() {
		defer s.wg.Done()
		s.logEnd(conn, c.serve())
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
		s.slots.remove(c)
	}()
}

var errDisplaced = errors.New("rpc: a newer connection has taken this one's place beyond the limit")

// addConn registers a connection, and returns the one to close for it, if any. It returns false when
// the server is stopping.
func (s *Server) addConn(c *serverConn) (displaced *serverConn, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return nil, false
	}
	s.conns[c] = true
	s.wg.Add(1)
	return s.slots.add(c), true
}

// keepIfMember reports whether a connection beyond the limit may stay because it is a member's. That gives it no right.
func (s *Server) keepIfMember(c *serverConn) bool {
	// Without TLS nobody can prove a name, and the peer port takes a node at its word too.
	credible := c.nodeProven || (s.opts.TLS == nil && c.node != "")
	if !credible || s.opts.IsMember == nil || !s.opts.IsMember(c.node) {
		return false
	}
	s.mu.Lock()
	displaced, kept := s.slots.keepMember(c)
	s.mu.Unlock()
	if displaced != nil {
		displaced.fail(errDisplaced)
	}
	return kept
}

// reportSurplus calls the hook for a connection that is refused because there are too many.
func (s *Server) reportSurplus() {
	if told := s.opts.Surplus; told != nil {
		told()
	}
}

// Conns is the number of open connections, including those that are being refused.
func (s *Server) Conns() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// logEnd logs how a connection ended. It logs a warning for a protocol violation.
func (s *Server) logEnd(conn net.Conn, err error) {
	var frame *wire.FrameError
	if errors.As(err, &frame) || errors.Is(err, ErrMalformed) {
		s.warn(conn, "the client port received data that violates the protocol", "err", err)
		return
	}
	var unknown *secure.HandshakeError
	if errors.As(err, &unknown) {
		s.warn(conn, "a client was refused", "reason", unknown)
		return
	}
	s.opts.Log.Debug("a client's connection ended", "address", conn.RemoteAddr(), "err", err)
}

// stopListening closes the listeners and returns the open connections.
func (s *Server) stopListening() []*serverConn {
	s.mu.Lock()
	if !s.stopping {
		s.stopping = true
		close(s.stop)
	}
	for l := range s.listeners {
		listen.Close(l)
	}
	s.mu.Unlock()
	return s.openConns()
}

// openConns returns the open connections.
func (s *Server) openConns() []*serverConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	var conns []*serverConn
	for c := range s.conns {
		conns = append(conns, c)
	}
	return conns
}

// Shutdown closes the server gracefully. It stops listening, tells clients to use another node,
// refuses new requests, ends streams, lets running requests finish, and waits for the clients to
// close their connections. If ctx is done first, it closes immediately and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	var members *MembersResult
	if s.opts.Members != nil {
		members = s.opts.Members()
	}
	for _, c := range s.stopListening() {
		if c.mayListMembers.Load() {
			c.members.Store(members)
		}
		c.drain()
	}
	finished := make(chan struct{})
	go func() {
		s.wait()
		close(finished)
	}()
	select {
	case <-finished:
		return nil
	case <-ctx.Done():
		s.Close()
		<-finished
		return ctx.Err()
	}
}

// Close closes the server immediately. Running requests are canceled, and their answers are not
// sent. It returns once every Handle has returned.
func (s *Server) Close() error {
	for _, c := range s.stopListening() {
		c.fail(ErrClosed)
	}
	s.wait()
	return nil
}

// wait blocks until no goroutine of the server runs. REQUIRES: begin was called.
func (s *Server) wait() {
	s.wg.Wait()
	s.workers.close()
}
