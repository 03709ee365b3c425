package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Member is a node of the cluster and the addresses of its ports, each as host:port.
type Member struct {
	ID   node.NodeID
	Peer string
	// Client is the address of the member's client port, to which clients are redirected. An
	// address that the member announces itself (node.Options.Client) takes precedence. Admin is the
	// address of the admin port, and may be empty.
	Client string
	Admin  string
}

// Group is a group that a Server serves.
type Group struct {
	ID   node.GroupID
	Name string
	// Group is this node's replica. If the group could not be opened, Group is nil and Err holds
	// the reason. The server still serves the other groups.
	Group *node.Group
	Err   error
	// Store is the group's key-value store, or nil for another kind of group.
	Store *kv.Store
	// Engine is the name of the store's engine, for [Server.Report]. Leave it empty if the group is
	// not a store.
	Engine string
}

// Options are the settings of a Server. Zero values mean the defaults.
type Options struct {
	// Node is the node whose groups are served. Required.
	Node *node.Node
	// Groups are the groups to serve. Their names must be unique.
	Groups []Group
	// Cluster is the cluster's name. Clients that expect another name are refused. Default
	// "ledgerkv".
	Cluster string
	// Members are the nodes of the cluster, including this one.
	Members []Member
	// ClientOf derives a node's client address from the node's peer address. ClientOf is used only if
	// the node has announced no client address and Members lists none for that node.
	ClientOf func(peer string) string
	// TLS secures the ports. If TLS is nil, the ports accept unencrypted connections from anyone.
	TLS *secure.Identity
	// Insecure lets a server without TLS serve clients and the data pages on addresses other than loopback; see
	// kv.Options.Insecure.
	Insecure bool
	// AdminAccess restricts the pages of [Server.Admin]. With TLS or users, they need an identity by
	// default.
	AdminAccess AdminAccess
	// Identify authenticates a request for a page that needs an identity. It returns the user's name,
	// or an error that says why authentication failed. It must be safe for concurrent use. By default,
	// the user is the owner of the request's token ("Authorization: Bearer TOKEN"), or else the user
	// who has signed in, or else the result of CertifiedUser.
	Identify func(r *http.Request) (user string, err error)
	// Users names the store that holds the user accounts, which apply to all groups; see package
	// kv/access. The default is the first element of Groups whose Store field is set when New is
	// called, other than a store from kv.Host.CreateGroup.
	Users string
	// RequireAuth makes the node serve no data until authentication is enabled. Add the first
	// administrator with kv.Store.ChangeAccess or [Recover].
	RequireAuth bool
	// Etcd is the address of the node's etcd port. [Server.Report] includes this address. Leave
	// Etcd empty if the node has no etcd port.
	Etcd string
	// Dir is the node's directory and Version is the program's version. Both appear in
	// [Server.Report]. The server also records in Dir whether authentication is enabled. [Recover]
	// needs Dir too, because it passes its request to the server through a file in that directory.
	Dir     string
	Version string
	// LeaderWait is how long a request waits for a leader. Default 1 s, which normally covers an
	// election.
	LeaderWait time.Duration
	// MemoryBudget limits the memory for the requests and responses of all clients, in bytes. The
	// budget is shared by the client, etcd and admin ports (docs/operations/memory.md). Default 192 MiB; at
	// least 64 MiB.
	MemoryBudget int64
	// QuietInterval is how often a client that follows an idle log gets a keep-alive message. It is
	// also the interval between progress notifications for idle watches. Default 2 s. Keep it well
	// below 6 s, because a client may give up on a node that is silent for that long.
	QuietInterval time.Duration
	// Tables returns additional tables for the cluster page, which is "/" on the admin port. It is
	// called every second while the page is being viewed, and must return soon after ctx is done.
	// Default: none.
	Tables func(ctx context.Context) []Table
	// Metrics holds the node's event counters. Pass the value whose [Metrics.Hooks] you assigned to
	// node.Options.Hooks. The field is ignored if the stores of Groups belong to a kv.Host, which
	// collects its own metrics.
	Metrics *Metrics
	// Logger receives the server's log messages. Default: slog.Default(). A slow log handler never
	// blocks the server; see node.Options.Logger.
	Logger *slog.Logger

	// id is the node's name. A Frontend sets it instead of Node, because its server starts before the node is open.
	// Its Groups then have neither Group nor Err.
	id node.NodeID
	// host is set for the server of a Frontend.
	host *kv.Host
	// inMemory is set if Dir is on a simulated disk.
	inMemory bool
}

// validate checks the options, and returns an error that lists all problems found.
func (o Options) validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("server: "+format, args...)) }
	opening := o.Node == nil && o.id != ""
	if o.Node == nil && !opening {
		fault("Options.Node is required")
	}
	if o.LeaderWait < 0 || o.QuietInterval < 0 {
		fault("expected no negative LeaderWait or QuietInterval, found %v and %v", o.LeaderWait, o.QuietInterval)
	}
	if err := budget.Validate(o.MemoryBudget); err != nil {
		fault("Options.MemoryBudget: %w", err)
	}
	if err := o.TLS.CheckFiles(); err != nil {
		fault("Options.TLS: %w", err)
	}
	if err := o.AdminAccess.Validate(o.TLS != nil || o.Identify != nil); err != nil {
		fault("Options.AdminAccess: %w", err)
	}
	seen := map[string]bool{}
	for _, g := range o.Groups {
		switch {
		case g.Name == "":
			fault("Options.Groups has a group without a name")
		case seen[g.Name]:
			fault("Options.Groups names %q twice", g.Name)
		case (g.Group == nil) == (g.Err == nil) && !(opening && g.Group == nil):
			fault("Options.Groups: expected %q to have either Group or Err", g.Name)
		}
		seen[g.Name] = true
	}
	if o.Users != "" && !seen[o.Users] {
		fault("Options.Users: expected the name of one of Options.Groups, found %q", o.Users)
	}
	return errors.Join(faults...)
}

func (o *Options) setDefaults() {
	if o.Node != nil {
		o.id = o.Node.ID().Name()
	}
	o.Cluster = cmp.Or(o.Cluster, "ledgerkv")
	o.Dir = fs.Resolve(nil, o.Dir)
	o.LeaderWait = cmp.Or(o.LeaderWait, time.Second)
	o.QuietInterval = cmp.Or(o.QuietInterval, 2*time.Second)
	if o.Metrics == nil {
		o.Metrics = NewMetrics()
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
}

// member returns the member with the given ID.
func (o *Options) member(id node.NodeID) Member {
	for _, m := range o.Members {
		if m.ID == id {
			return m
		}
	}
	return Member{ID: id}
}
