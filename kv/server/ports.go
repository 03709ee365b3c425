package server

//lint:file-ignore SA1019 This file implements the deprecated kv.Options.Serve.

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// ClientPort returns a value for kv.Options.Serve that opens a client port at address (host:port).
// The port serves the node's groups to package client and the ledgerkv command.
// kv.Open fails if the port is in use or the address does not belong to this machine.
//
// Deprecated: Use [Frontend] in kv.Options.Frontends.
func ClientPort(address string) func(node.Options) (kv.Port, error) {
	return Ports(PortOptions{Client: address})
}

// Ports returns a value for kv.Options.Serve that opens a client port and, optionally, an admin
// port. They work like the ports of [Frontend].
//
// Deprecated: Use [Frontend] in kv.Options.Frontends.
func Ports(ports PortOptions) func(node.Options) (kv.Port, error) {
	return func(opts node.Options) (kv.Port, error) {
		opts.Logger = cmp.Or(opts.Logger, slog.Default())
		p := &boundPorts{node: opts, ports: ports, endpoints: ports.endpoints()}
		for i, e := range p.endpoints {
			if e.Listener != nil {
				continue
			}
			if e.Address == "" { // Frontend refuses it, but released programs may depend on it
				opts.Logger.Warn("the client port has no address, so it listens on every interface: set one")
			}
			l, err := listen.Open(e.Name, e.Address, listen.SecurityOf(opts.TLS, opts.Insecure), opts.Logger)
			if err != nil {
				return nil, errors.Join(&kv.ListenError{Name: e.Name, Address: e.Address, Err: err}, p.Close())
			}
			p.endpoints[i] = kv.Endpoint{Name: e.Name, Listener: l}
		}
		return p, nil
	}
}

// boundPorts is the kv.Port of Ports. kv.Open runs it as a frontend. Serve and Close are for
// programs that wrap it or call it themselves.
type boundPorts struct {
	node      node.Options
	ports     PortOptions
	endpoints []kv.Endpoint // the client port first
	server    *Server       // nil before Serve
	serving   sync.WaitGroup
}

func (p *boundPorts) Frontend() kv.Frontend {
	f := Frontend(p.ports)
	f.Endpoints = p.endpoints
	return f
}

func (p *boundPorts) Address() string { return p.endpoints[0].Listener.Addr().String() }

func (p *boundPorts) Serve(n *node.Node, served []kv.Served) error {
	var host *kv.Host
	var groups []kv.HostedGroup
	for _, g := range served {
		if g.Store != nil {
			host = g.Store.Host()
		}
		groups = append(groups,
			kv.HostedGroup{ID: g.Group.ID(), Name: g.Group.Name(), Group: g.Group, Store: g.Store, Engine: g.Engine})
	}
	settings, admin := p.node, ""
	settings.ID, settings.Client = n.ID().Name(), cmp.Or(settings.Client, p.Address())
	if len(p.endpoints) > 1 {
		admin = p.endpoints[1].Listener.Addr().String()
	}
	ports := p.ports
	ports.Users = cmp.Or(ports.Users, "kv")
	f, err := ports.newFrontend(host, settings, groups, admin)
	if err != nil {
		return err
	}
	p.server = f.Server
	f.update(n, groups)
	for _, e := range p.endpoints {
		p.serving.Go(func() {
			if err := f.Serve(e.Name, e.Listener); err != nil {
				p.node.Logger.Error("a port has failed", "port", e.Name, "err", err)
			}
		})
	}
	return nil
}

// drainTimeout is how long Close waits for running requests.
const drainTimeout = 3 * time.Second

func (p *boundPorts) Close() (err error) {
	if p.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if err := p.server.Shutdown(ctx); err != nil {
			p.node.Logger.Warn("some requests were interrupted", "err", err)
		}
		err = p.server.Close()
		p.serving.Wait()
	}
	for _, e := range p.endpoints {
		if e.Listener != nil {
			_ = listen.Close(e.Listener) // already closed if it was served
		}
	}
	return err
}
