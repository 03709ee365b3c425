package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/secure"
)

// endpoint is a node's client port and the connections to it.
type endpoint struct {
	client  *Client
	address string
	// number is its index in the client's endpoints.
	number retry.Endpoint
	// other is nil unless the node has addresses of another IP family.
	other atomic.Pointer[otherFamily]

	mu sync.Mutex
	// conn is the current connection. old ones are being closed by their nodes.
	conn *rpc.Conn
	old  []*rpc.Conn
	// refusal is set if the last attempt to connect failed because the node rejected this client.
	refusal error
	// failed is true if the last attempt to connect has failed.
	failed bool
	// unreachedSince is when the first attempt to connect began since the last successful one, or zero.
	unreachedSince time.Time
	// lastDial is when the latest attempt to connect began.
	lastDial time.Time
	// dialing is the running attempt to connect, shared by all callers.
	dialing *dialing
	// node is the id of the node that last answered here.
	node string
	// local is true if that node is on this machine; see rpc.Conn.IsLocal.
	local  bool
	closed bool
	// evicted is true once another endpoint has replaced this one.
	evicted bool
}

// errEvicted ends an attempt at a replaced endpoint.
var errEvicted = errors.New("client: the endpoint is no longer known")

// dialing is an attempt to connect; conn and err are set when done is closed.
type dialing struct {
	began time.Time
	done  chan struct{}
	conn  *rpc.Conn
	err   error
}

// connect returns a usable connection. Callers share an attempt to connect; ctx ends only the wait
// for it.
func (e *endpoint) connect(ctx context.Context) (*rpc.Conn, error) {
	e.mu.Lock()
	if e.conn != nil && e.conn.Usable() {
		defer e.mu.Unlock()
		return e.conn, nil
	}
	if e.closed || e.evicted {
		defer e.mu.Unlock()
		if e.closed {
			return nil, ErrClosed
		}
		return nil, errEvicted
	}
	d := e.startDial()
	e.mu.Unlock()
	overdue := time.After(e.client.unprovenWait() - time.Since(d.began))
	for {
		select {
		case <-d.done:
			return d.conn, d.err
		case <-ctx.Done():
			return nil, fmt.Errorf("client: connecting to %s: %w", e.address, ctx.Err())
		case <-overdue:
			if e.isUnproven() && e.client.isBehindOneAddress() { // The attempt continues, for later calls.
				return nil, fmt.Errorf("client: connecting to %s: %w", e.address, context.DeadlineExceeded)
			}
		}
	}
}

// startDial starts an attempt to connect, unless one is running. REQUIRES: mu, and the endpoint is in use.
func (e *endpoint) startDial() *dialing {
	if e.dialing == nil {
		e.dialing = &dialing{began: time.Now(), done: make(chan struct{})}
		e.lastDial = e.dialing.began
		e.unreachedSince = cmp.Or(e.unreachedSince, e.lastDial)
		e.client.loops.Add(1)
		go e.dial(e.dialing)
	}
	return e.dialing
}

// handshake opens a connection, without checking the cluster's ID.
func (e *endpoint) handshake(ctx context.Context) (*rpc.Conn, error) {
	return e.dialAnyFamily(ctx, e.connOptions())
}

func (e *endpoint) connOptions() rpc.ConnOptions {
	opts, cluster := e.client.opts, e.client.opts.Cluster
	if met := e.client.cluster.Load(); cluster == "" && met != nil && int(e.number) >= e.client.configured {
		cluster = *met // the address may lead to another cluster from here, or have been reassigned
	}
	login := e.client.login.Load()
	if login != nil {
		opts.Token = login.Token
	}
	node := ""
	if e.client.node != nil {
		node = e.client.node.Name()
	}
	return rpc.ConnOptions{
		Node:          node,
		Cluster:       cluster,
		Agent:         opts.Agent,
		Token:         opts.Token,
		PlainToken:    login != nil,
		Dial:          opts.Dial,
		HelloTimeout:  opts.DialTimeout,
		ChecksLineage: true,
	}
}

func (e *endpoint) dial(d *dialing) {
	defer e.client.loops.Done()
	login := e.client.login.Load()
	d.conn, d.err = e.handshake(e.client.ctx)
	if d.err == nil {
		e.client.lastHandshake.Store(int64(time.Since(d.began)))
		if d.err = e.client.admit(e, d.conn, time.Since(d.began)); d.err != nil {
			d.conn.Close()
		}
	}
	if d.err == nil && int(e.number) < e.client.configured {
		name := d.conn.Welcome().Cluster
		e.client.cluster.Store(&name)
	}
	e.mu.Lock()
	e.dialing, e.refusal = nil, tlsRefusal(e.address, d.err)
	e.failed = d.err != nil
	switch {
	case d.err != nil:
	case e.closed:
		defer d.conn.Close()
		d.err = ErrClosed
	case !e.client.mayUse(d.conn):
		defer d.conn.Close()
		d.err = &foreignError{"its cluster has just been replaced"}
	case login != e.client.login.Load():
		defer d.conn.Close()
		d.err = errors.New("client: the credentials have changed while connecting")
	default:
		e.replace(d.conn)
		e.client.loops.Go(func() { e.client.followMembers(e, d.conn) })
	}
	e.mu.Unlock()
	close(d.done)
}

// tlsRefusal returns the error for callers if an attempt to connect failed because one side rejected
// the other's certificate, or has none. Otherwise it returns nil.
func tlsRefusal(address string, err error) error {
	var handshake *secure.HandshakeError
	var refused *rpc.RefusedError
	switch {
	case errors.As(err, &handshake):
		return fmt.Errorf("%w: %s: %w", ErrDenied, address, handshake)
	case errors.As(err, &refused) && refused.NeedsTLS:
		return fmt.Errorf("%w: %s: %s", ErrDenied, address, refused.Reason)
	case errors.Is(err, rpc.ErrTokenNeedsTLS):
		return fmt.Errorf("%w: %s: %w", ErrDenied, address, rpc.ErrTokenNeedsTLS)
	}
	return nil
}

// refused returns an error if every endpoint has rejected this client and none has ever accepted
// it. It returns nil if a retry may succeed.
func (c *Client) refused() (err error) {
	if c.cluster.Load() != nil {
		return nil // certificates may be being replaced
	}
	c.mu.Lock()
	endpoints := c.endpoints
	c.mu.Unlock()
	for _, e := range endpoints {
		e.mu.Lock()
		err = e.refusal
		e.mu.Unlock()
		if err == nil {
			return nil
		}
	}
	return err
}

// replace sets a new connection. The old one stays open until its last answer.
func (e *endpoint) replace(conn *rpc.Conn) {
	e.old, e.conn, e.node = e.live(), conn, conn.Welcome().Node
	e.local = conn.IsLocal()
	e.unreachedSince = time.Time{}
}

// live returns the open connections. REQUIRES: mu.
func (e *endpoint) live() (live []*rpc.Conn) {
	for _, c := range append(e.old, e.conn) {
		if c == nil {
			continue
		}
		select {
		case <-c.Done():
		default:
			live = append(live, c)
		}
	}
	return live
}

// evict removes the endpoint. It fails if there is a connection or an attempt to make one.
func (e *endpoint) evict() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dialing != nil || len(e.live()) > 0 {
		return false
	}
	e.evicted = true
	return true
}

// usable returns the connection if it can be used, or nil.
func (e *endpoint) usable() *rpc.Conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.conn != nil && e.conn.Usable() {
		return e.conn
	}
	return nil
}

// isNode reports whether the node last answered here.
func (e *endpoint) isNode(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.node == id
}

// isLocal reports whether the node is on this machine.
func (e *endpoint) isLocal() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.local
}

// closeForeign closes the connections to a cluster that the client has left.
func (e *endpoint) closeForeign() {
	e.mu.Lock()
	conns := slices.DeleteFunc(e.live(), e.client.mayUse)
	e.mu.Unlock()
	for _, conn := range conns {
		conn.Close()
	}
}

func (e *endpoint) close() {
	e.mu.Lock()
	e.closed = true
	conns := append(e.old, e.conn)
	e.old, e.conn = nil, nil
	e.mu.Unlock()
	for _, c := range conns {
		if c != nil {
			c.Close()
		}
	}
}
