package kv

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/host/memory"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// HostOptions configure a Host. Zero values mean the defaults.
type HostOptions struct {
	// Node sets the data directory, the node's name, its peers, the logger and the timeouts.
	// Node.Dir is required, and a cluster of several nodes also requires Node.ID or Node.Voters.
	// Node.TLS also applies to the ports of Frontends.
	Node node.Options
	// Secret secures all ports, and lets the nodes that have it join; see [Options.Secret]. The host turns it
	// into Node.TLS, so [Host.Options] does not return it.
	Secret string `json:"-"`
	// Insecure allows ports without TLS on addresses other than loopback; see [Options.Insecure]. It sets
	// Node.Insecure.
	Insecure bool
	// Groups lists the host's stores, logs and state machines, in the order in which they are
	// opened. At least one is required. All nodes of a cluster must list groups with the same IDs,
	// names and kinds.
	Groups []GroupOptions
	// Engine is the storage engine of all the host's stores: [BTree] (the default) or [Pebble].
	// Nodes of one cluster may use different engines. Pebble uses the operating system's files even
	// if Node.FS is set, except in package kvtest.
	Engine EngineKind
	// CacheBytes is the memory for Pebble's caches, at least 1 MiB; see pebble.Options. Default: 80 MiB, or an
	// eighth of the memory limit if that is less. By default, they also grow with use; see docs/operations/memory.md.
	CacheBytes int64
	// MemoryLimit is the memory that the node may use, in bytes; see [Options.MemoryLimit].
	MemoryLimit int64
	// Frontends serve the groups to other processes. Default: none.
	Frontends []Frontend
	// Archive configures continuous backups of all groups. Default: off.
	Archive ArchiveOptions
	// Observe configures the log of slow requests, the audit log and traces. By default only slow
	// requests are logged.
	Observe ObserveOptions
	// Dial connects [Host.DB] to the client ports of the other nodes, for example over a simulated network. It
	// replaces TLS too, so it must secure its connections itself. Default: TCP, with Node.TLS if that is set.
	Dial func(ctx context.Context, address string) (net.Conn, error)

	// secretSum is the SHA-256 of the Secret that Node.TLS was made from, or zero.
	secretSum [sha256.Size]byte
}

// Format implements [fmt.Formatter]. It hides Secret.
func (o HostOptions) Format(state fmt.State, _ rune) {
	type fields HostOptions
	logging.Redact(state, (*fields)(&o), &o.Secret)
}

// GroupOptions configure one group of a Host. Start from StoreGroup, LogGroup or MachineGroup.
type GroupOptions struct {
	node.GroupOptions
	// Store makes the group a key-value store. Leave Factory nil, because the host provides one.
	Store bool
	// AttachOptions are a store's settings, such as how much history it keeps. Leave them zero for
	// other kinds of group.
	AttachOptions
	// Required makes Host.Open fail if this node's replica of the group is damaged and can't be
	// repaired. By default the host runs without that group.
	Required bool
}

// StoreGroup returns the default options of a key-value store.
func StoreGroup(id node.GroupID, name string) GroupOptions {
	return GroupOptions{GroupOptions: node.GroupOptions{ID: id, Name: name}, Store: true}
}

// LogGroup returns the default options of a group that is an append-only log; see [Log].
func LogGroup(id node.GroupID, name string) GroupOptions { return MachineGroup(id, name, nil) }

// MachineGroup returns the default options of a group with the program's own state machine. To
// create the factory, use fsm.Factory. The host does not close the factory. If your factory needs
// closing, close it after the host.
func MachineGroup(id node.GroupID, name string, factory statemachine.Factory) GroupOptions {
	return GroupOptions{GroupOptions: node.GroupOptions{ID: id, Name: name, Factory: factory}}
}

func (o *HostOptions) setDefaults() {
	o.Node.Dir = fs.Resolve(o.Node.FS, o.Node.Dir)
	if o.generatesName() {
		o.Node.ID = datadir.NodeName(cmp.Or(o.Node.FS, fs.OS), o.Node.Dir, rand.Uint64())
	}
	o.Node.ID = cmp.Or(o.Node.ID, defaultNode)
	o.Node.Insecure = o.Node.Insecure || o.Insecure
	o.Node.Logger = cmp.Or(o.Node.Logger, slog.Default())
	o.Engine = cmp.Or(o.Engine, BTree)
	o.Groups, o.Frontends = slices.Clone(o.Groups), slices.Clone(o.Frontends)
}

// generatesName reports whether the node takes the name that its directory has, or a new one.
func (o *HostOptions) generatesName() bool {
	return o.Node.ID == "" && o.Node.Voters > 0 && len(o.Node.Peers) == 0
}

// defaultNode is the name of a node that is alone.
const defaultNode = "n1"

// problems collects the validation errors of options.
type problems []error

func (p *problems) addf(format string, args ...any) {
	*p = append(*p, fmt.Errorf("kv: "+format, args...))
}

// Validate checks the options, and returns the problems that it finds as one error.
func (o HostOptions) Validate() error {
	p := problems{o.validateAdmission(), o.loadSecret()} // The other checks need Node.TLS.
	p = append(p, o.Node.Validate(), cmp.Or(o.Engine, BTree).Validate(), o.validateMembers())
	if o.CacheBytes != 0 && o.CacheBytes < 1<<20 {
		p.addf("Options.CacheBytes is %d, expected at least %d", o.CacheBytes, 1<<20)
	}
	if o.MemoryLimit > 0 && o.MemoryLimit < memory.MinLimit {
		p.addf("Options.MemoryLimit is %d, expected at least %d bytes", o.MemoryLimit, memory.MinLimit)
	}
	o.validateGroups(&p)
	o.validateFrontends(&p)
	o.Archive.validate(&p)
	o.Archive.validateRestore(&p)
	return errors.Join(p...)
}

func (o *HostOptions) validateGroups(p *problems) {
	if len(o.Groups) == 0 {
		p.addf("HostOptions.Groups is empty, expected at least one group")
	}
	ids, names := map[node.GroupID]string{}, map[string]bool{}
	for _, g := range o.Groups {
		if g.Store && g.Factory != nil {
			p.addf("store %q has a Factory, expected none: Engine selects it", g.Name)
		}
		if g.Store {
			g.Factory = (*Factory)(nil) // the rules for groups with a machine apply
		} else if g.AttachOptions != (AttachOptions{}) {
			p.addf("group %q is not a store, but has KeepHistory, HistoryBytes or LeaderOnly", g.Name)
		}
		if err := g.GroupOptions.Validate(); err != nil {
			p.addf("group %q: %w", g.Name, err)
		}
		if g.Lease > 0 {
			timings := raft.Config{ID: defaultNode, LeaseDuration: g.Lease,
				ElectionTimeout: o.Node.ElectionTimeout, HeartbeatInterval: o.Node.HeartbeatInterval}
			if err := timings.Validate(); err != nil {
				p.addf("group %q: %w", g.Name, err)
			}
		}
		if other, taken := ids[g.ID]; taken {
			p.addf("expected a different id for each group, found %d twice: for %q and %q", g.ID, other, g.Name)
		}
		if names[g.Name] {
			p.addf("expected a different name for each group, found %q twice", g.Name)
		}
		ids[g.ID], names[g.Name] = g.Name, true
	}
}

// validateMembers checks the node's name, and the addresses that the default transport dials.
func (o *HostOptions) validateMembers() error {
	var p problems
	hasOthers := len(o.Node.Peers) > 1 || o.Node.Join || len(o.Node.Seeds) > 0
	if o.Node.ID == "" && !o.generatesName() && hasOthers {
		var alternative string
		if len(o.Node.Seeds) > 0 && len(o.Node.Peers) == 0 {
			alternative = "; or set Options.Voters or HostOptions.Node.Voters, with which each node generates its name"
		}
		p.addf("the node has no name: set Options.Node or HostOptions.Node.ID, as the default %q is meant for a "+
			"node that is alone%s", defaultNode, alternative)
	}
	owners := map[string]NodeID{}
	for _, peer := range o.Node.Peers {
		if peer.Address == "" || o.Node.Transport != nil {
			continue // node.Options.Validate reports a missing address where it matters
		}
		if _, _, err := net.SplitHostPort(peer.Address); err != nil {
			p.addf("peer %s has the address %q, expected host:port", peer.ID, peer.Address)
		}
		if other, taken := owners[peer.Address]; taken {
			p.addf("peers %s and %s have the same address %s", other, peer.ID, peer.Address)
		}
		owners[peer.Address] = peer.ID
	}
	return errors.Join(p...)
}

func (o *HostOptions) validateFrontends(p *problems) {
	for i, f := range o.Frontends {
		if f.Start == nil {
			p.addf("frontend %d has no Start function", i)
		}
		if f.Validate != nil {
			*p = append(*p, f.Validate(*o))
		}
	}
	seen := []Endpoint{{Name: "peer", Address: o.peerAddress()}}
	for _, e := range endpoints(o.Frontends) {
		if _, _, err := net.SplitHostPort(e.Address); e.Listener == nil && err != nil {
			p.addf("the %s port has the address %q, expected host:port", e.Name, e.Address)
		}
		if e.Listener != nil && e.Address != "" {
			p.addf("the %s port has both an address and a listener, expected one of them", e.Name)
		}
		for _, other := range seen {
			if other.Name == e.Name {
				p.addf("two ports are named %q", e.Name)
			} else if overlap(other.Address, e.Address) {
				p.addf("the %s port (%s) and the %s port (%s) need different addresses",
					other.Name, other.Address, e.Name, e.Address)
			}
		}
		seen = append(seen, e)
	}
}

// peerAddress returns where the default transport listens, or "" if it does not.
func (o *HostOptions) peerAddress() string {
	if o.Node.Transport != nil {
		return ""
	}
	for _, peer := range o.Node.Peers {
		if peer.ID == cmp.Or(o.Node.ID, defaultNode) {
			return cmp.Or(o.Node.Listen, peer.Address)
		}
	}
	return o.Node.Listen
}

// overlap reports whether two listeners can't be bound to a and b at the same time.
func overlap(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB || portA == "0" || portA == "" {
		return false
	}
	anyHost := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return hostA == hostB || anyHost(hostA) || anyHost(hostB)
}
