package remoting

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxRequestBytes bounds the memory of a connection's requests in progress. At the limit,
	// nothing more is read from the connection, so its client waits.
	maxRequestBytes = 64 << 20
	// requestCost is charged for each request in addition to its frame, because a held pull has a
	// goroutine.
	requestCost = 8 << 10
	// idleTimeout closes connections that send nothing. Clients send a heartbeat every 30 s.
	idleTimeout = 2 * time.Minute
	// writeTimeout closes connections whose other side does not read.
	writeTimeout = 10 * time.Second
)

// ErrDisconnected means that the connection broke. It is unknown whether the other side executed
// the request.
var ErrDisconnected = errors.New("the connection is closed")

// Handler executes a request and returns its response. The requests of a connection run
// concurrently, so one that waits does not delay the others. ctx is canceled when the connection
// closes.
type Handler func(ctx context.Context, from *Conn, request *Command) *Command

// Service defines how one side of a connection handles incoming requests.
type Service struct {
	// Start is offered each request first, in order of arrival, and nothing is read from the
	// connection while it blocks. If it takes a request, the service must call Finish for it. May be
	// nil.
	Start func(from *Conn, request *Command) (taken bool)
	// Handle gets the other requests; nil refuses them.
	Handle Handler
	// Closed is called for each connection of a Server that has closed, after its last request. May
	// be nil.
	Closed func(*Conn)
	// Memory is shared by the Servers of this service. If it is nil, each has its own.
	Memory *Memory
	// Handshake is called for each connection of a Server before the first request is read, and
	// returns the stream that carries the frames, such as a TLS connection. It may block, and an
	// error closes the connection. May be nil.
	Handshake func(net.Conn) (net.Conn, error)
}

// Conn is a connection, on either side.
type Conn struct {
	// conn is the socket. Frames go through stream, which is conn or a layer on top of it. Close
	// closes only conn, because closing a TLS connection can block.
	conn, stream net.Conn
	service      Service
	// ctx is canceled when the connection is closed.
	ctx    context.Context
	cancel context.CancelFunc
	// requests counts the running handlers.
	requests sync.WaitGroup

	out *frameWriter

	// host caches the result of Host, which every send needs.
	host     string
	findHost sync.Once

	// memory is nil on the side that has dialed.
	memory *Memory
	// held is the connection's part of Memory.held.
	held atomic.Int64
	// turns has a token for each request that has a reservation or is next to get one.
	turns chan struct{}

	mu      sync.Mutex
	opaque  int32
	calls   map[int32]chan *Command
	bytes   int // of the requests in progress
	lowered chan struct{}
}

// Dial connects to an address. handle serves the other side's requests; nil refuses them all.
func Dial(ctx context.Context, address string, handle Handler) (*Conn, error) {
	return DialTLS(ctx, address, nil, handle)
}

// DialTLS is Dial with TLS, unless config is nil. The configuration must name the server.
func DialTLS(ctx context.Context, address string, config *tls.Config, handle Handler) (*Conn, error) {
	conn, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	c := newConn(context.Background(), conn, Service{Handle: handle})
	if config != nil {
		ctx, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			c.Close()
			return nil, fmt.Errorf("the TLS handshake with %s: %w", address, err)
		}
		c.stream = secured
	}
	go func() { _ = c.serve(0) }()
	return c, nil
}

func newConn(ctx context.Context, conn net.Conn, service Service) *Conn {
	if service.Handle == nil {
		service.Handle = func(context.Context, *Conn, *Command) *Command {
			return Answer(NotSupported, "this side of the connection accepts no requests")
		}
	}
	c := &Conn{conn: conn, service: service, calls: map[int32]chan *Command{}, lowered: make(chan struct{}, 1)}
	c.stream, c.out, c.turns = conn, newFrameWriter(c), make(chan struct{}, connTurns)
	c.ctx, c.cancel = context.WithCancel(ctx)
	return c
}

// Local and Remote return the addresses of the two ends.
func (c *Conn) Local() net.Addr  { return c.conn.LocalAddr() }
func (c *Conn) Remote() net.Addr { return c.conn.RemoteAddr() }

// Done returns a channel that is closed when the connection closes.
func (c *Conn) Done() <-chan struct{} { return c.ctx.Done() }

// Close closes the connection. Calls fail with ErrDisconnected, and the handlers' context is canceled.
func (c *Conn) Close() {
	c.cancel()
	c.conn.Close()
}

// Call sends a request and waits for its response.
func (c *Conn) Call(ctx context.Context, request *Command) (*Command, error) {
	wait, err := c.begin(ctx, request)
	if err != nil {
		return nil, err
	}
	return wait(ctx)
}

// begin sends a request. Unless it fails, the caller must call wait.
func (c *Conn) begin(ctx context.Context, request *Command) (wait func(context.Context) (*Command, error), err error) {
	if err := c.out.awaitCapacityUntil(ctx); err != nil {
		return nil, err
	}
	answer := make(chan *Command, 1)
	c.mu.Lock()
	c.opaque++
	request.opaque, request.flag = c.opaque, 0
	c.calls[request.opaque] = answer
	c.mu.Unlock()
	forget := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.calls, request.opaque)
	}
	if err := c.out.queue(request); err != nil {
		forget()
		return nil, err
	}
	return func(ctx context.Context) (*Command, error) {
		defer forget()
		select {
		case a := <-answer:
			return a, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-c.ctx.Done():
			return nil, ErrDisconnected
		}
	}, nil
}

// Tell sends a one-way request, which gets no response.
func (c *Conn) Tell(request *Command) error {
	request.flag = flagOneWay
	c.out.awaitCapacity()
	return c.out.queue(request)
}

// serve reads until the connection closes, and waits for its handlers. idle is the read timeout, or
// 0 for none. It returns nil if this side closed the connection.
func (c *Conn) serve(idle time.Duration) error {
	defer c.requests.Wait()
	defer c.Close()
	in := bufio.NewReaderSize(c.stream, 64<<10)
	for {
		if idle > 0 {
			_ = c.conn.SetReadDeadline(time.Now().Add(idle))
		}
		command, err := readCommand(in, c.charge)
		if c.ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		if command.flag&flagAnswer != 0 {
			c.answered(command)
			continue
		}
		cost := requestCost + command.size
		c.charge(cost)
		if !c.admit(cost) {
			c.charge(-cost)
			return nil
		}
		c.requests.Add(1)
		if c.service.Start == nil || !c.service.Start(c, command) {
			go func() { c.Finish(command, c.service.Handle(c.ctx, c, command)) }()
		}
		if c.memory != nil { // if both sides waited here, neither would read
			c.out.awaitCapacity()
		}
	}
}

// Finish ends a request that Service.Start has taken; answer may be nil. It does not block.
func (c *Conn) Finish(request, answer *Command) {
	defer c.requests.Done()
	cost := requestCost + request.size
	defer c.admit(-cost)
	defer c.charge(-cost)
	defer c.Release(request)
	if request.OneWay() || answer == nil {
		return
	}
	reply := func(answer *Command) error {
		answer.opaque, answer.flag, answer.binary = request.opaque, flagAnswer, request.binary
		return c.out.queue(answer)
	}
	if err := reply(answer); err != nil && !errors.Is(err, ErrDisconnected) {
		_ = reply(Answer(SystemError, err.Error()))
	}
}

// admit accounts for a request that starts or, if bytes is negative, one that has ended. It waits
// until the request fits maxRequestBytes, and returns false if the connection closes first.
func (c *Conn) admit(bytes int) bool {
	for {
		c.mu.Lock()
		fits := bytes < 0 || c.bytes == 0 || c.bytes+bytes <= maxRequestBytes
		if fits {
			c.bytes += bytes
		}
		c.mu.Unlock()
		switch {
		case !fits:
			select {
			case <-c.lowered:
			case <-c.ctx.Done():
				return false
			}
		case bytes < 0:
			select {
			case c.lowered <- struct{}{}:
			default:
			}
			return true
		default:
			return true
		}
	}
}

// answered passes a response to the Call that waits for it.
func (c *Conn) answered(answer *Command) {
	c.mu.Lock()
	waiting := c.calls[answer.opaque]
	delete(c.calls, answer.opaque)
	c.mu.Unlock()
	if waiting != nil {
		waiting <- answer
	}
}
