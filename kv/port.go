package kv

import (
	"context"
	"net"
	"sync"

	"github.com/ledgerkv/ledgerkv/node"
)

// Port is a network server that serves a node's groups to other processes; see Options.Serve. Open
// calls Port.Serve once, after opening the groups. The Port never receives a group that is damaged
// or still under repair at that time, or one from [Host.CreateGroup].
//
// A Port from package kv/server works differently. Open runs it as a [Frontend] and does not call
// its Serve method. Such a Port also serves a group that is repaired or created later.
//
// Deprecated: Use [Frontend].
type Port interface {
	// Address returns the port's address, host:port. It is advertised to peers, unless
	// Options.NodeOptions.Client is set.
	Address() string
	// Serve starts serving the groups, and does not block. groups[0] is the store that Open
	// returns.
	Serve(n *node.Node, groups []Served) error
	// Close closes the port. It must work even if Serve was never called. The port is closed before
	// the node.
	Close() error
}

// Served is a group that a Port serves. Store and Engine are set only for a store.
//
// Deprecated: Use a [Frontend], which finds the groups with [Host.Groups].
type Served struct {
	Group  *node.Group
	Store  *Store
	Engine EngineKind
}

// portServer runs a Port as a frontend without endpoints.
type portServer struct {
	port  Port
	close func() error
}

// frontendOf returns the frontend that runs a port, and a function that closes the port if the
// host could not be created. The ports of package kv/server bring their own frontend.
func frontendOf(port Port) (f Frontend, abandon func() error) {
	if own, ok := port.(interface{ Frontend() Frontend }); ok {
		return own.Frontend(), func() error { return nil }
	}
	closePort := sync.OnceValue(port.Close)
	start := func(*Host) (FrontendServer, error) { return &portServer{port, closePort}, nil }
	return Frontend{Start: start}, closePort
}

// servePorts starts the Ports, once the groups have been opened or their repair is not awaited.
func (h *Host) servePorts() error {
	var served []Served
	for _, g := range h.Groups() {
		if g.Group != nil && h.declares(g.ID) {
			served = append(served, Served{Group: g.Group, Store: g.Store, Engine: g.Engine})
		}
	}
	for _, s := range h.servers {
		if p, ok := s.(*portServer); ok {
			if err := p.port.Serve(h.Node(), served); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *portServer) Update() error                    { return nil }
func (p *portServer) Serve(string, net.Listener) error { return nil }
func (p *portServer) Close() error                     { return p.close() }

func (p *portServer) Shutdown(context.Context) error {
	_ = p.close() // Close returns the error
	return nil
}
