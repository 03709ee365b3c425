package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// PortOptions configure the client port and the admin port of a kv.Host.
type PortOptions struct {
	// Client is the address of the client port, host:port; port 0 selects a free one. Required,
	// unless ClientListener is set. Other nodes also fetch this node's status from this port, and
	// show that status on their admin pages.
	Client string
	// Admin is the address of the admin port, host:port, which serves the pages of Server.Admin.
	// Default: no admin port.
	Admin string
	// ClientListener and AdminListener are listeners that you have already opened. Set them instead
	// of the addresses Client and Admin. The host closes these listeners.
	ClientListener, AdminListener net.Listener
	// Serving, if set, is called once with the server, after the host has tried to open every
	// group. At that time, a group that does not set [kv.GroupOptions.Required] may still be
	// damaged or under repair. [Of] is another way to get the server.
	Serving func(*Server)
	// Users names the store that holds the cluster's user accounts. The default is the store named
	// "kv". If there is no such store, the default is the first store in kv.HostOptions.Groups.
	Users string
	// Members lists the client and admin addresses of the nodes, where they are known in advance.
	// It is optional, as peers announce their client addresses when they connect.
	Members []Member
	// The remaining fields work like the fields of the same names in Options. Etcd defaults to the
	// address of the host's etcd port. Tables is not called while the groups are loading, but
	// Identify may be called during that time.
	Etcd         string
	AdminAccess  AdminAccess
	Identify     func(r *http.Request) (user string, err error)
	Tables       func(ctx context.Context) []Table
	ClientOf     func(peer string) string
	Version      string
	MemoryBudget int64
	RequireAuth  bool
}

// Frontend returns a [kv.Frontend] that opens a client port and, optionally, an admin port. The
// client port serves the host's groups to package client and the ledgerkv command:
//
//	Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: ":7411", Admin: ":7413"})}
//
// Those addresses need kv.Options.Secret or certificates. The two ports are named "client" and "admin".
// Pass a name to [kv.Host.Addr] to get that port's address.
func Frontend(ports PortOptions) kv.Frontend {
	return kv.Frontend{
		Endpoints: ports.endpoints(),
		Validate:  ports.validate,
		Settings:  ports.fixed(),
		Groups:    func(host kv.HostOptions) []string { return []string{ports.usersStore(host)} },
		Start:     ports.newFrontend,
		Reload: func(h *kv.Host) {
			if s := Of(h); s != nil {
				s.svc.Budget.Resize(int(ports.MemoryBudget))
			}
		},
	}
}

// Of returns the Server that serves a host's client port, or nil if the host has no such port.
func Of(h *kv.Host) *Server {
	for _, s := range h.Servers() {
		if f, ok := s.(*frontend); ok {
			return f.Server
		}
	}
	return nil
}

// fixed returns the settings that need a restart, other than the endpoints, which the host compares itself.
func (p PortOptions) fixed() PortOptions {
	p.Client = ""
	p.Admin = ""
	p.ClientListener = nil
	p.AdminListener = nil
	p.MemoryBudget = 0
	p.Members = slices.Clone(p.Members)
	return p
}

func (p PortOptions) endpoints() []kv.Endpoint {
	all := []kv.Endpoint{{Name: "client", Address: p.Client, Listener: p.ClientListener}}
	if p.Admin != "" || p.AdminListener != nil {
		all = append(all, kv.Endpoint{Name: "admin", Address: p.Admin, Listener: p.AdminListener})
	}
	return all
}

// usersStore returns the name of the store with the users, or "". It is never one that was created at run time.
func (p PortOptions) usersStore(host kv.HostOptions) (name string) {
	for _, g := range host.Groups {
		if g.Store && (name == "" || g.Name == "kv") {
			name = g.Name
		}
	}
	return cmp.Or(p.Users, name)
}

func (p PortOptions) validate(host kv.HostOptions) error {
	var problems []error
	if err := p.AdminAccess.Validate(host.Node.TLS != nil || p.Identify != nil); err != nil {
		problems = append(problems, fmt.Errorf("server: PortOptions.AdminAccess: %w", err))
	}
	if err := budget.Validate(p.MemoryBudget); err != nil {
		problems = append(problems, fmt.Errorf("server: PortOptions.MemoryBudget: %w", err))
	}
	if _, err := readMetricsToken(); err != nil {
		problems = append(problems, fmt.Errorf("server: %w", err))
	}
	if p.AdminAccess.showsData() { // The host checks the other ports.
		port := listen.Port{Name: consolePort, Address: p.Admin}
		if p.AdminListener != nil {
			port.Bound = p.AdminListener.Addr()
		}
		if err := listen.SecurityOf(host.Node.TLS, host.Insecure || host.Node.Insecure).Check(port); err != nil {
			problems = append(problems, fmt.Errorf("server: the admin port has the data pages, but %w", err))
		}
	}
	holdsUsers := func(g kv.GroupOptions) bool { return g.Store && g.Name == p.Users }
	if p.Users != "" && !slices.ContainsFunc(host.Groups, holdsUsers) {
		problems = append(problems,
			fmt.Errorf("server: PortOptions.Users is %q, expected the name of a store", p.Users))
	}
	return errors.Join(problems...)
}

// newFrontend creates the server of a node whose groups are not open yet.
func (p PortOptions) newFrontend(h *kv.Host) (kv.FrontendServer, error) {
	n := h.Options().Node
	dir, err := filepath.Abs(n.Dir)
	if err != nil {
		return nil, err
	}
	opts := Options{
		id: n.ID, Cluster: n.Cluster, Dir: dir, TLS: n.TLS, Insecure: n.Insecure, Logger: n.Logger, host: h,
		Users: p.usersStore(h.Options()), Members: slices.Clone(p.Members), Etcd: cmp.Or(p.Etcd, h.Addr("etcd")),
		AdminAccess: p.AdminAccess, Identify: p.Identify, ClientOf: p.ClientOf, Version: p.Version,
		MemoryBudget: p.MemoryBudget, RequireAuth: p.RequireAuth,
	}
	_, opts.inMemory = n.FS.(interface{ InMemory() })
	f := &frontend{host: h, serving: p.Serving}
	opts.Tables = func(ctx context.Context) []Table {
		if p.Tables == nil || !f.opened.Load() {
			return nil // the program's function would find no store yet
		}
		return p.Tables(ctx)
	}
	for _, g := range h.Groups() {
		opts.Groups = append(opts.Groups, Group{ID: g.ID, Name: g.Name})
	}
	for _, peer := range slices.Concat(n.Peers, []node.Peer{{ID: n.ID, Address: n.Listen}}) {
		if slices.ContainsFunc(opts.Members, func(m Member) bool { return m.ID == peer.ID }) {
			continue
		}
		m := Member{ID: peer.ID, Peer: peer.Address}
		if m.ID == n.ID {
			m.Client, m.Admin = n.Client, h.Addr("admin")
		}
		opts.Members = append(opts.Members, m)
	}
	if f.Server, err = New(opts); err != nil {
		return nil, err
	}
	return f, nil
}

// frontend is a Server as its host sees it.
type frontend struct {
	*Server
	host    *kv.Host
	serving func(*Server)
	// opened is set when all groups have been opened and serving has returned.
	opened atomic.Bool
}

func (f *frontend) Serve(endpoint string, l net.Listener) error {
	if endpoint == "admin" {
		return f.serveAdmin(l)
	}
	return f.Server.Serve(l)
}

func (f *frontend) Update() error {
	f.setNode(f.host.Node())
	groups := f.host.Groups()
	all := make([]Group, len(groups))
	opening := false
	for i, g := range groups {
		all[i] = Group{ID: g.ID, Name: g.Name, Group: g.Group, Err: g.Err, Store: g.Store, Engine: string(g.Engine)}
		opening = opening || all[i].opening()
	}
	f.setGroups(all)
	if opening || f.opened.Load() || f.awaitsRequiredGroup() {
		return nil
	}
	if f.serving != nil {
		f.serving(f.Server)
	}
	f.opened.Store(true)
	return nil
}

// awaitsRequiredGroup reports whether a group that the host can't run without is not open. It is
// either being repaired, or has failed to open after its repair, so that Host.Open is about to fail.
func (f *frontend) awaitsRequiredGroup() bool {
	return slices.ContainsFunc(f.host.Options().Groups, func(o kv.GroupOptions) bool {
		g := f.group(o.Name)
		return o.Required && g != nil && g.Group.Group == nil
	})
}
