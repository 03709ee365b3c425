package kv

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
)

// Frontend serves a Host's groups to other processes. Packages kv/server and kv/etcd each provide a
// Frontend to list in HostOptions.Frontends.
type Frontend struct {
	// Endpoints are the ports that the host binds for the frontend. Without TLS, all but the one named "admin" must
	// be on loopback, unless HostOptions.Insecure is set.
	Endpoints []Endpoint
	// Validate, if set, reports every problem with the frontend's settings. It receives the host's
	// options.
	Validate func(HostOptions) error
	// Start creates the server, and is required. The host calls Start after binding the ports of
	// all frontends and before opening any group. The server must secure its ports with the node's
	// TLS configuration, if the node has one (node.Options.TLS).
	Start func(*Host) (FrontendServer, error)
	// Reload, if set, applies this Frontend's settings to the server that is already running. It is
	// called when you pass this Frontend to [Host.Reload], provided that a running frontend shares
	// an endpoint name with this Frontend. The function must not block.
	Reload func(*Host)
	// Settings, if set, is a struct with the frontend's settings that need a restart. [Host.Reload] names the
	// exported fields that have changed. Its type must not be recursive.
	Settings any
	// Groups, if set, returns the names of the groups that the frontend can't work without. [Host.DropGroup]
	// refuses to drop them.
	Groups func(HostOptions) []string
}

// Endpoint is a port of a Frontend. Set either Address or Listener.
type Endpoint struct {
	// Name is unique within the host. By default, other nodes redirect clients to the endpoint
	// named "client".
	Name string
	// Address is where to listen, host:port. Port 0 selects a free port.
	Address string
	// Listener is an open listener to use instead of Address. NewHost takes ownership of the
	// listener, even if NewHost fails.
	Listener net.Listener
	// Advertise is the address at which other processes reach the port, host:port. Default: the
	// listener's address.
	Advertise string
}

// FrontendServer is a running Frontend. Only the Host calls its methods.
type FrontendServer interface {
	// Serve accepts connections on l, the listener of the named endpoint. It blocks until Shutdown
	// or Close is called, or until l fails.
	Serve(endpoint string, l net.Listener) error
	// Update tells the server that the result of Host.Node or Host.Groups has changed. The host
	// calls Update during Host.Open. It calls Update again after a group was repaired, created,
	// moved or dropped, but never concurrently. If Update returns an error during Host.Open for a group of
	// HostOptions.Groups, Host.Open fails.
	Update() error
	// Shutdown refuses new requests and waits for the running ones, until ctx is done. The groups
	// are still open during the call. Host.Stop does not call Shutdown.
	Shutdown(ctx context.Context) error
	// Close ends all connections and waits for the server's goroutines.
	Close() error
}

// ListenError reports a port that could not be bound.
type ListenError struct {
	// Name is the Endpoint's name, or "peer" for the port that other nodes connect to.
	Name, Address string
	Err           error
}

func (e *ListenError) Error() string {
	return fmt.Sprintf("kv: opening the %s port at %q: %v", e.Name, e.Address, e.Err)
}

func (e *ListenError) Unwrap() error { return e.Err }

// Addr returns the advertised address (see [Endpoint]) of the named endpoint, such as "client",
// "admin" or "etcd". It returns "" if the host has no such endpoint.
func (h *Host) Addr(endpoint string) string { return h.ports.Addr(endpoint) }

// Servers returns the servers of the frontends that have been started, in the order of
// HostOptions.Frontends.
func (h *Host) Servers() []FrontendServer {
	var servers []FrontendServer
	for _, s := range h.ports.Servers() {
		servers = append(servers, s)
	}
	return servers
}

// Failed returns a channel that receives an error if a [Frontend] unexpectedly stops serving a
// port. While one error is waiting in the channel, further errors are only logged. The host keeps
// running, so close it yourself if your program needs the port.
func (h *Host) Failed() <-chan error { return h.ports.Failed() }

// startFrontends binds all ports before it starts any server, so that each knows every address.
func (h *Host) startFrontends() error {
	for _, e := range endpoints(h.opts.Frontends) {
		l := e.Listener
		if l == nil {
			var err error
			if l, err = listen.Open(e.Name, e.Address, h.opts.security(), h.log); err != nil {
				closeListeners(h.opts.Frontends)
				return &ListenError{Name: e.Name, Address: e.Address, Err: err}
			}
		}
		h.ports.AddListener(e.Name, l, e.Advertise)
	}
	h.opts.Node.Client = cmp.Or(h.opts.Node.Client, h.Addr("client"))
	for _, f := range h.opts.Frontends {
		s, err := f.Start(h)
		if err != nil {
			return err
		}
		h.ports.AddServer(s)
	}
	for i, f := range h.opts.Frontends {
		for _, e := range f.Endpoints {
			h.ports.Serve(h.ports.Servers()[i], e.Name)
		}
	}
	return nil
}

func endpoints(frontends []Frontend) (all []Endpoint) {
	for _, f := range frontends {
		all = append(all, f.Endpoints...)
	}
	return all
}

// closeListeners closes the listeners that were passed in for a host that does not start.
func closeListeners(frontends []Frontend) {
	for _, e := range endpoints(frontends) {
		if e.Listener != nil {
			_ = listen.Close(e.Listener) // the caller reports why the host does not start
		}
	}
}

// checkProtectable implements storeHost.
func (h *Host) checkProtectable(store string) error {
	for _, f := range h.opts.Frontends {
		if f.Groups == nil || !f.hasEndpoint(Endpoint{Name: "client"}) {
			continue
		}
		users := f.Groups(h.opts)
		protects := func(name string) bool { return name == store || h.hasUsers(h.hosted(name)) }
		if !slices.ContainsFunc(users, protects) {
			return &InvalidError{Field: "group", Problem: fmt.Sprintf("the backup's users would not protect %q, "+
				"because only those of %q count; add a user there first, or set KeysOnly", store, users)}
		}
	}
	return nil
}
