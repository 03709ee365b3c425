package server

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// relayFor is a request that RocketMQ does not have. It is the first on a connection on which a broker forwards one
// client's requests, and has that client's address.
const relayFor remoting.Code = 30003

// maxRelays bounds a broker's connections for forwarding, so that they leave room for the master's own clients.
const maxRelays = 1024

var errTooManyRelays = fmt.Errorf("it already forwards for %d connections, which is the limit", maxRelays)

// relay is the forwarding side of a client's connection.
type relay struct {
	client *remoting.Conn
	// last is closed when the latest turn has ended.
	last atomic.Pointer[chan struct{}]
	// masters are the connections to masters, by address. They belong to the request whose turn it is.
	masters map[string]*remoting.Conn
}

func newRelay(client *remoting.Conn) *relay {
	r := &relay{client: client, masters: map[string]*remoting.Conn{}}
	ended := make(chan struct{})
	close(ended)
	r.last.Store(&ended)
	return r
}

func (r *relay) close() {
	for _, conn := range r.masters {
		conn.Close()
	}
}

// pushBack passes a reply from the master on to the client that waits for it.
func (r *relay) pushBack(ctx context.Context, _ *remoting.Conn, push *remoting.Command) *remoting.Command {
	if push.Code != pushReply {
		return remoting.Answer(remoting.NotSupported, "a forwarding broker passes only replies on to its client")
	}
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	wait, err := r.client.Relay(ctx, push)
	if err != nil {
		return refusal(err)
	}
	answer, err := wait(ctx)
	if err != nil {
		return refusal(err)
	}
	return answer
}

// connectRelay returns a relay's open connection to a master, or makes one.
func (b *Broker) connectRelay(ctx context.Context, r *relay, address string) (*remoting.Conn, error) {
	if conn := r.masters[address]; conn != nil && !isClosed(conn.Done()) {
		return conn, nil
	}
	count := &b.forwarding.connections
	if count.Add(1) > maxRelays {
		count.Add(-1)
		return nil, errTooManyRelays
	}
	conn, err := remoting.DialTLS(ctx, address, b.security.tls.ClientConfig(address), r.pushBack)
	if err != nil {
		count.Add(-1)
		return nil, err
	}
	go func() {
		select {
		case <-conn.Done():
		case <-b.open.Done():
			conn.Close()
		}
		count.Add(-1)
	}()
	hello := (&remoting.Command{Code: relayFor}).Set("client", addrPort(r.client.Remote()))
	if b.security.rules != nil {
		if admin := b.security.rules.Get().AdminCredentials(); admin != nil {
			admin.Sign(hello)
		}
	}
	answer, err := conn.Call(ctx, hello)
	if err == nil && answer.Code != remoting.Success {
		err = errors.New(answer.Remark)
	}
	if err != nil { // Without the introduction, the client's requests would have the rights of this broker's address.
		conn.Close()
		return nil, fmt.Errorf("the master at %s: %w", address, err)
	}
	r.masters[address] = conn
	return conn, nil
}

// origin is where the requests of a connection come from.
type origin struct {
	// address is the born host of its messages.
	address netip.AddrPort
	// listed is the address to look up in white lists. It is invalid if only signatures count.
	listed netip.Addr
}

// originOf returns the origin of a connection's requests: its other end, or the client that it forwards for.
func (b *Broker) originOf(conn *remoting.Conn) origin {
	if o, ok := b.forwarding.origins.Load(conn); ok {
		return o.(origin)
	}
	remote := addrPort(conn.Remote())
	return origin{remote, remote.Addr()}
}

// quotaHost returns the host against whose limits a connection's requests count.
func (b *Broker) quotaHost(conn *remoting.Conn) string {
	if o, ok := b.forwarding.origins.Load(conn); ok {
		return o.(origin).address.Addr().String()
	}
	return conn.Host()
}

// acceptRelay marks a connection as one that forwards. It needs no account, because each request is checked on its
// own. An address can grant rights, so only an admin's word for it counts.
func (b *Broker) acceptRelay(r request) *remoting.Command {
	client, err := netip.ParseAddrPort(r.Get("client"))
	if err != nil {
		return illegal(fmt.Errorf("expected IP:PORT in client, found %.60q", r.Get("client")))
	}
	o := origin{client, client.Addr()}
	if b.security.rules != nil {
		remote := addrPort(r.from.Remote())
		account, err := b.security.rules.Get().Authenticate(r.Command, remote.Addr())
		if err != nil || !account.IsAdmin() {
			o = origin{address: remote}
		}
	}
	if _, repeated := b.forwarding.origins.LoadOrStore(r.from, o); repeated {
		return illegal(errors.New("a connection forwards for only one client"))
	}
	return done()
}
