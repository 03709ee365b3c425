package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/budget"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server/overview"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Member is a node of the cluster and its ports, host:port each.
type Member struct {
	ID   node.NodeID
	Peer string
	// Client is what clients that asked the wrong node are told, unless that node has said itself
	// where they reach it (node.Options.Client). Admin may be empty.
	Client string
	Admin  string
}

// Group is a group that is served.
type Group struct {
	ID   node.GroupID
	Name string
	// Group is the group on this node. It is nil when it could not be opened; Err says why then, and
	// the others are served. Both are nil while it is being opened; see Options.Node.
	Group *node.Group
	Err   error
	// Store is the group's store, nil for a log group.
	Store *kv.Store
	// Engine names what the store keeps its state in, for the status; empty for a log group.
	Engine string
}

// Options are the settings of a Server. Zero values mean the defaults.
type Options struct {
	// Node is the node whose groups are served. Required, unless the server is to be there while the
	// node is being opened: then ID is, and SetNode and SetGroup say what has been opened. Until then
	// the pages of Admin say how far that is, and clients are told to ask another node.
	Node *node.Node
	// ID names the node. Default: as Node does.
	ID node.NodeID
	// Groups are the groups that are served. Their names must be different.
	Groups []Group
	// Cluster is the cluster's name; clients of another one are refused. Default "ledgerkv".
	Cluster string
	// Members are the nodes of the cluster, this one among them.
	Members []Member
	// ClientOf gives the client port of a node of which only the peer port is known, since it has
	// joined later and was not met; nil: it is not told to clients.
	ClientOf func(peer string) string
	// TLS secures the ports; nil: they are open to whoever reaches them.
	TLS *secure.Identity
	// AdminAccess says who gets which pages of Admin. Default: they are open.
	AdminAccess AdminAccess
	// Identify tells who makes a request to a page that AdminAccess keeps for known users; an error
	// says why nobody is known. Many requests may call it at once. Default: the user whose token the
	// request has ("Authorization: Bearer TOKEN"), and without one as CertifiedUser.
	Identify func(r *http.Request) (user string, err error)
	// Users names the key-value group that has the users of all groups (package kv/access). Default:
	// the first of Groups that has a Store, if they have one when the server is made.
	Users string
	// Etcd is where etcd's clients reach the node (package kv/etcd), for the status; empty: nowhere.
	Etcd string
	// Dir is the node's directory, Version that of the program. Both are told to who asks for the
	// status. The server keeps a note there of whether the cluster has users, and finds requests of
	// Recover.
	Dir     string
	Version string
	// LeaderWait is how long a request waits for a leader. Default 1 s: an election takes less on a
	// quiet network, and a client that asked a node that is cut off does better to ask another one.
	LeaderWait time.Duration
	// MemoryBudget is the memory for the requests and answers of all clients, in bytes. It is shared by
	// the client, etcd and admin ports (docs/limits.md). Default 192 MiB; at least 64 MiB.
	MemoryBudget int64
	// QuietInterval is after how long a followed log that does not grow gets an empty part, so that
	// the client sees that the node lives. Default 2 s; clients count on 5 s.
	QuietInterval time.Duration
	// Tables gives what the program adds to the page of the cluster, each second while somebody looks.
	// It returns soon after ctx is done. Default: nothing.
	Tables func(ctx context.Context) []overview.Table
	// Metrics are those whose Hooks the node was opened with. They are ignored if the stores of Groups
	// belong to a kv.Host, which has its own.
	Metrics *Metrics
	// Logger gets what happens to connections. Default: slog.Default(). Nothing waits for its
	// handler; see node.Options.Logger.
	Logger *slog.Logger

	// host is set for the server of a Frontend.
	host *kv.Host
}

// Validate reports every fault at once.
func (o Options) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("server: "+format, args...)) }
	opening := o.Node == nil && o.ID != ""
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
			fault("Options.Groups: expected %q to have either a group or a reason why it has none", g.Name)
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
		o.ID = o.Node.ID()
	}
	o.Cluster = cmp.Or(o.Cluster, "ledgerkv")
	o.LeaderWait = cmp.Or(o.LeaderWait, time.Second)
	o.QuietInterval = cmp.Or(o.QuietInterval, 2*time.Second)
	if o.Metrics == nil {
		o.Metrics = NewMetrics()
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
}

// member finds a member by its id.
func (o *Options) member(id node.NodeID) Member {
	for _, m := range o.Members {
		if m.ID == id {
			return m
		}
	}
	return Member{ID: id}
}
