package kv

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/node"
)

// Peer is an initial member of the cluster; see node.Peer.
type Peer = node.Peer

// NodeID names a node within its cluster: 1 to 64 bytes of UTF-8. When a node rejoins with an empty
// directory, it gets a new ID: its name plus a suffix. NodeID.Name removes that suffix.
type NodeID = node.NodeID

// The group that Open creates. It has the same ID and name on every node of a cluster.
const (
	groupID   = 1
	groupName = "kv"
)

// Options are the settings of Open. Zero values mean the defaults. Most programs need only the first
// six fields: Dir for a single node, Listen, Seeds, Voters and Secret to replicate it, and Archive for backups.
type Options struct {
	// Dir is the node's directory, created if necessary. Open resolves a relative path once. Required.
	Dir string
	// Listen is the address (host:port) of the peer port, to which the other nodes connect.
	// Default: this node's address in Peers.
	Listen string
	// Seeds are the peer addresses (see Listen) of some nodes, and can be the same on every node.
	// An empty node asks them all. If they have a cluster, it joins that: as a spare with Voters, and
	// otherwise as a voter; see Host.WaitJoined. If they are all empty and have the same Seeds, they
	// form a cluster, unless Peers, Join, Replace or ClusterID is set. A node in Peers forms that
	// cluster once all seeds have answered and are empty.
	// A seed may be a DNS name of many nodes. Seeds requires Listen, and Node or Voters.
	Seeds []string
	// Voters, from 1 to 9, turns on automatic membership: that many nodes vote, and the others are spares,
	// which serve reads and writes too. Close hands this node's vote to a spare. Set the same value on every
	// node. With a peer port, Voters needs Secret, NodeOptions.TLS or AllowJoin. Default 0: operators manage
	// the members.
	Voters int
	// Secret secures all ports with mutual TLS, and lets the nodes that have it join. It needs at least 32
	// random characters, as from "ledgerkv secret" or "openssl rand -base64 32". Its holder can act as
	// any node. To rotate it, deploy "OLD,NEW" and then "NEW". For further settings, put it into
	// secure.Options for NodeOptions.TLS instead. Default: no TLS.
	Secret string `json:"-"`
	// Insecure lets a node with neither Secret nor NodeOptions.TLS open ports on addresses other than loopback,
	// and open a directory that has run with TLS. Anyone who reaches its ports can then read and change all data.
	// It does not turn TLS off.
	Insecure bool
	// Archive configures continuous backups of all groups, and their automatic restore. Default: off.
	Archive ArchiveOptions

	// Storage and memory.

	// Engine is BTree (the default) or Pebble. The nodes of one cluster may use different engines.
	Engine EngineKind
	// MemoryLimit is the memory that the node may use, in bytes; at least 32 MiB. The default history, caches and
	// buffers are sized to fit. With BTree, writes that add data fail with ErrQuota when the stores are about to
	// fill it. A negative value turns all that off. Default: the cgroup's limit or GOMEMLIMIT, which the
	// process's nodes share. See docs/operations/memory.md.
	MemoryLimit int64
	// CacheBytes is the memory for Pebble's caches, at least 1 MiB; see pebble.Options. Default: 80 MiB, or an
	// eighth of the memory limit if that is less. By default, they also grow with use; see docs/operations/memory.md.
	CacheBytes int64
	// KeepHistory and HistoryBytes limit how long old revisions stay readable; see
	// Store.KeepHistory. A negative KeepHistory keeps old revisions until Compact is called. The
	// members share these settings. For each setting, the largest value among the members applies. A
	// running call of Store.KeepHistory on the leader overrides both settings.
	KeepHistory  time.Duration
	HistoryBytes uint64

	// Further ports and groups.

	// Frontends, such as server.Frontend and etcd.Frontend, serve the node's groups to other
	// processes. Default: none.
	Frontends []Frontend
	// Groups are further groups on the same node, made with LogGroup, MachineGroup or StoreGroup.
	// Each group needs a name, and an ID of at least 2. The name and ID must be the same on every
	// node. Access a log through [Store.CommitLog], and any other group through [Store.Host].
	Groups []GroupOptions

	// Logging.

	// Logger receives the log messages. Default: slog.Default(). A slow handler never blocks the
	// node; see node.Options.Logger.
	Logger *slog.Logger
	// Observe configures the logging of slow requests, the audit log and traces. By default only
	// slow requests are logged.
	Observe ObserveOptions

	// The node's place in its cluster.

	// Zone names the node's failure domain, such as a rack or an availability zone, in up to 64 bytes. The
	// cluster spreads the voters that it chooses, and the replicas of placed groups, over the zones. Optional.
	Zone string
	// BootstrapWait is how long empty nodes that share a DNS name in Seeds wait before they form a new cluster. A
	// running cluster finds them only when its DNS cache expires, so keep it longer than that takes. Lists of nodes,
	// a single node and nodes that restore an archive don't wait. Default 35 s.
	BootstrapWait time.Duration
	// Node names this node in its cluster. With Voters and without Peers, the default is a generated name,
	// which the node keeps in its directory. Otherwise the default is "n1", which is meant for a single node.
	// Leaving Node empty in a cluster of several nodes is then an error.
	Node NodeID
	// Cluster names the cluster; nodes of different clusters refuse each other. Default "ledgerkv".
	Cluster string
	// ClusterID, if set, is the ID of the only cluster that the node may belong to, besides those restored
	// or recovered from it; see [Host.Cluster]. The node then never forms a cluster, even if all disks are lost.
	ClusterID string

	// Membership that operators manage.

	// Peers are the initial members, including this node. The list must be the same on every node.
	// If none of Peers, Join and Seeds is set, the node forms a one-node cluster. It then listens
	// for other nodes only if Listen is set.
	Peers []Peer
	// Join makes a new node wait until it is added to a running cluster. To add the node, call
	// Store.ChangeMembers on any member. With Join, Peers may be empty if Listen is set.
	Join bool
	// AllowJoin lets new nodes join through Seeds. Set it on every member. Without AllowJoin, a new
	// node can join through Seeds only if it has the Secret, or its certificate permits joining; see
	// docs/operations/security/tls.md.
	AllowJoin bool
	// Replace names a member that is permanently lost. When this node joins through Seeds, it takes
	// that member's place. The lost member is removed when this node becomes a voter. If the named
	// member is still reachable, the join waits.
	Replace NodeID
	// Rejoin lets a node that has lost its directory return under the same name at another address. At
	// its old address it rejoins even without this option. The node contacts Peers and Seeds, catches
	// up as a learner with a new ID, and then replaces its old ID. Rejoin can stay set; see
	// node.Options.Rejoin and Host.WaitJoined.
	Rejoin bool

	// Tuning.

	// Lease, if not 0, is the duration of the leader lease. While the leader holds that lease, it
	// serves reads at the read level [Lease] without contacting its followers. Lease must be the
	// same on every node. See node.GroupOptions.Lease.
	Lease time.Duration
	// LeaderOnly makes writes on this node fail with *NotLeaderError while another node leads. By
	// default writes are forwarded to the leader.
	LeaderOnly bool
	// NodeOptions are further settings of the node, such as ElectionTimeout, HeartbeatInterval,
	// CommitTimeout and Hooks. If Options has its own field for a setting, such as Dir, leave that
	// setting zero in NodeOptions.
	NodeOptions node.Options
	// GroupOptions are further settings of the store's log and snapshots, such as KeepBytes,
	// ImageEveryBytes and ImageEveryEntries. Leave ID, Name, Factory and Lease zero.
	GroupOptions node.GroupOptions
}

// Format implements [fmt.Formatter]. It hides Secret.
func (o Options) Format(state fmt.State, _ rune) {
	type fields Options
	logging.Redact(state, (*fields)(&o), &o.Secret)
}

// Validate checks the options, and returns one error that lists the problems.
func (o Options) Validate() error {
	return errors.Join(o.host().Validate(), o.validateUnset())
}

// validateUnset reports settings that belong in a field of Options but were set elsewhere.
func (o *Options) validateUnset() error {
	var faults []error
	n, g := &o.NodeOptions, &o.GroupOptions
	for _, f := range []struct {
		set            bool
		found, instead string
	}{
		{n.Dir != "", "NodeOptions.Dir", "set Options.Dir"},
		{n.ID != "", "NodeOptions.ID", "set Options.Node"},
		{n.Cluster != "", "NodeOptions.Cluster", "set Options.Cluster"},
		{n.ClusterID != "", "NodeOptions.ClusterID", "set Options.ClusterID"},
		{n.Peers != nil, "NodeOptions.Peers", "set Options.Peers"},
		{n.Join, "NodeOptions.Join", "set Options.Join"},
		{n.Seeds != nil, "NodeOptions.Seeds", "set Options.Seeds"},
		{n.Voters != 0, "NodeOptions.Voters", "set Options.Voters"},
		{n.Zone != "", "NodeOptions.Zone", "set Options.Zone"},
		{n.BootstrapWait != 0, "NodeOptions.BootstrapWait", "set Options.BootstrapWait"},
		{n.Replace != "", "NodeOptions.Replace", "set Options.Replace"},
		{n.Rejoin, "NodeOptions.Rejoin", "set Options.Rejoin"},
		{n.AllowJoin, "NodeOptions.AllowJoin", "set Options.AllowJoin"},
		{n.Insecure, "NodeOptions.Insecure", "set Options.Insecure"},
		{n.Listen != "", "NodeOptions.Listen", "set Options.Listen"},
		{n.Logger != nil, "NodeOptions.Logger", "set Options.Logger"},
		{g.ID != 0, "GroupOptions.ID", "it is always 1"},
		{g.Name != "", "GroupOptions.Name", `it is always "kv"`},
		{g.Lease != 0, "GroupOptions.Lease", "set Options.Lease"},
	} {
		if f.set {
			faults = append(faults,
				fmt.Errorf("kv: Options.%s is set, expected its zero value: %s", f.found, f.instead))
		}
	}
	return errors.Join(faults...)
}

// host returns the options of the host.
func (o *Options) host() HostOptions {
	n := o.NodeOptions
	n.Dir, n.ID, n.Cluster, n.Peers = o.Dir, o.Node, o.Cluster, o.Peers
	n.ClusterID = o.ClusterID
	n.Join, n.Listen, n.Logger = o.Join, o.Listen, o.Logger
	n.Seeds, n.Replace, n.Rejoin, n.AllowJoin = o.Seeds, o.Replace, o.Rejoin, o.AllowJoin
	n.Voters = o.Voters
	n.Zone = o.Zone
	n.BootstrapWait = o.BootstrapWait
	h := HostOptions{Node: n, Engine: o.Engine, CacheBytes: o.CacheBytes, Frontends: o.Frontends}
	h.Archive, h.Observe = o.Archive, o.Observe
	h.Secret = o.Secret
	h.Insecure = o.Insecure
	h.MemoryLimit = o.MemoryLimit
	own := o.GroupOptions
	own.ID, own.Name, own.Lease = groupID, groupName, o.Lease
	attach := AttachOptions{KeepHistory: o.KeepHistory, HistoryBytes: o.HistoryBytes, LeaderOnly: o.LeaderOnly}
	h.Groups = []GroupOptions{{GroupOptions: own, Store: true, AttachOptions: attach, Required: true}}
	h.Groups = append(h.Groups, o.Groups...)
	return h
}
