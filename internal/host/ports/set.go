package ports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
)

// requestTimeout is how long Shutdown waits for the requests in flight.
const requestTimeout = 3 * time.Second

// Server has the methods of kv.FrontendServer.
type Server interface {
	// Serve blocks while it accepts the connections of the named endpoint.
	Serve(endpoint string, l net.Listener) error
	// Update tells the server that the host's node or groups have changed.
	Update() error
	// Shutdown refuses new requests, and waits for the running ones.
	Shutdown(ctx context.Context) error
	// Close ends all connections.
	Close() error
}

// Set has a host's ports and their servers.
type Set struct {
	life *lifetime.Lifetime
	log  *slog.Logger
	// listeners are the bound endpoints, and addrs their advertised addresses, by name.
	listeners map[string]net.Listener
	addrs     map[string]string
	servers   []Server
	failed    chan error
}

// NewSet returns an empty Set.
func NewSet(life *lifetime.Lifetime, log *slog.Logger) *Set {
	return &Set{
		life: life, log: log, listeners: map[string]net.Listener{}, addrs: map[string]string{},
		failed: make(chan error, 1),
	}
}

// AddListener takes ownership of an endpoint's listener. advertise is its address for others, or "" for its own.
func (p *Set) AddListener(endpoint string, l net.Listener, advertise string) {
	p.listeners[endpoint] = l
	p.addrs[endpoint] = cmp.Or(advertise, l.Addr().String())
}

// AddServer takes ownership of a server.
func (p *Set) AddServer(s Server) { p.servers = append(p.servers, s) }

// Addr returns the advertised address of an endpoint, or "" if there is none of that name.
func (p *Set) Addr(endpoint string) string { return p.addrs[endpoint] }

// Servers returns the servers in the order in which they were added. Don't modify the result.
func (p *Set) Servers() []Server { return p.servers }

// Failed returns a channel that receives an error if a server stops serving a port before the host closes.
func (p *Set) Failed() <-chan error { return p.failed }

// Serve has a server accept the connections of an endpoint, on a goroutine of the host.
func (p *Set) Serve(s Server, endpoint string) { p.life.Spawn(func() { p.serve(s, endpoint) }) }

func (p *Set) serve(s Server, endpoint string) {
	err := fault.Call(func() error { return s.Serve(endpoint, p.listeners[endpoint]) })
	if err == nil || p.life.Closing().Err() != nil {
		return
	}
	p.log.Error("a port has failed", "port", endpoint, "err", err)
	select {
	case p.failed <- fmt.Errorf("kv: serving the %s port: %w", endpoint, err):
	default:
	}
}

// Update calls each Server.Update, until one fails.
func (p *Set) Update() error {
	for _, s := range p.servers {
		if err := fault.Call(s.Update); err != nil {
			return err
		}
	}
	return nil
}

// Shutdown refuses new requests, and gives the running ones some time to finish.
func (p *Set) Shutdown() {
	ctx, cancel := context.WithTimeout(p.life.Graceful(), requestTimeout)
	defer cancel()
	for _, s := range slices.Backward(p.servers) { // a later one may depend on an earlier one
		if err := s.Shutdown(ctx); err != nil {
			p.log.Warn("some requests were interrupted", "err", err)
		}
	}
}

// Close closes the servers and the listeners.
func (p *Set) Close() error {
	var errs []error
	for _, s := range slices.Backward(p.servers) {
		errs = append(errs, s.Close())
	}
	for _, l := range p.listeners {
		_ = listen.Close(l) // already closed if it was served
	}
	return errors.Join(errs...)
}
