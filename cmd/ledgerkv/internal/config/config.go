package config

import (
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// FileName is the configuration's name in a node's directory.
const FileName = "config.json"

// Config is a node's configuration. The field comments of Config and the types it contains are
// published as docs/reference/configuration.md, so write them for operators, with the default last.
type Config struct {
	// The node's permanent ID, unique in its cluster. Default: `n1`; with `voters` and no `peers`, a generated
	// name that the node keeps in its directory.
	ID string `json:"id"`
	// The cluster's permanent name. Nodes refuse peers with another cluster name. Default:
	// `ledgerkv`.
	Cluster string `json:"cluster"`
	// The ID of the only cluster that the node may belong to, as `ledgerkv status` shows it. A cluster that was
	// restored or recovered from that one counts, too. The node then never forms a cluster, even if all disks
	// are lost. Default: any cluster with the right name.
	ClusterID string `json:"cluster_id,omitempty"`
	// The address to listen on for clients. Default: see [default addresses](#default-addresses).
	Client string `json:"client"`
	// The address to listen on for other nodes. Default: see [default addresses](#default-addresses).
	Peer string `json:"peer"`
	// The address to listen on for [the admin pages](../operations/security/ports.md#the-admin-port), such as
	// health checks and metrics. Default: see [default addresses](#default-addresses).
	Admin string `json:"admin"`
	// The address to listen on for etcd clients. Default: off.
	Etcd string `json:"etcd,omitempty"`
	// The address that etcd's member list shows for this node. Requires `etcd`. Default: the value of
	// `etcd`; a wildcard host such as `0.0.0.0` is replaced by the host of the client address.
	EtcdAdvertise string `json:"etcd_advertise,omitempty"`
	// If set, adding the first user through the etcd port does not enable
	// [authentication](../guides/etcd.md#users); you enable it with `etcdctl auth enable`. The setting also
	// allows `etcdctl auth disable`. Requires `etcd`. Default: `false`.
	EtcdExplicitAuth bool `json:"etcd_explicit_auth,omitempty"`
	// Accepts TLS 1.2 as well as 1.3 at the etcd port. Requires `etcd`, and a secret or `tls`. Default: `false`.
	EtcdTLS12 bool `json:"etcd_tls12,omitempty"`
	// Limits transactions at the etcd port, like etcd's `--max-txn-ops`. A transaction can have at
	// most this many comparisons, and each of its branches can have at most this many operations. The
	// value can be from 1 up to the
	// [native limit on operations in a branch](limits.md#data-and-requests).
	// [Other limits](limits.md#the-etcd-port) also apply. Default: 128.
	EtcdMaxTxnOps int64 `json:"etcd_max_txn_ops,omitempty"`
	// The maximum size of a put or a transaction at the etcd port, like etcd's
	// `--max-request-bytes`. If set, it must be between 1 KiB and the
	// [size limit of a value](limits.md#data-and-requests). The size that you set, plus 8 KiB, must
	// also fit in one [entry of the store](limits.md#data-and-requests), whose size limit depends on
	// `segment_size`. Default: 1.5 MiB.
	EtcdMaxRequestBytes int64 `json:"etcd_max_request_bytes,omitempty" unit:"bytes"`
	// The initial members, including this node unless it joins through `seeds`. Leave the list as it
	// is when members are added or removed. Default: this node alone.
	Peers []Peer `json:"peers,omitempty"`
	// Marks a new node that will be added to an existing cluster. Set `cluster` and `groups` as on
	// the existing members; `peers` is not needed. Default: `false`.
	Join bool `json:"join,omitempty"`
	// The peer addresses of some nodes, the same on every node. An empty node joins or rejoins their cluster.
	// If all of them answer and are empty, they form one. Default: none.
	Seeds []string `json:"seeds,omitempty"`
	// Turns on [automatic membership](../operations/membership.md): this many nodes vote, from 1 to 9, and the
	// others are spares. Set the same value on every node. Requires a secret, `tls` or `allow_join`. Default: off.
	Voters int `json:"voters,omitempty"`
	// The node's failure domain, such as a rack or an availability zone, in up to 64 bytes. Automatic voters and
	// the replicas of placed groups are spread over the zones. Default: none.
	Zone string `json:"zone,omitempty"`
	// Says that the node usually returns with its disk. With `voters`, its placed replicas then
	// [wait for it](../operations/placed-groups.md#restart-without-copying) if it stops alone.
	// Default: `$LEDGERKV_SERVER_RESTARTS_IN_PLACE`, or else false.
	RestartsInPlace *bool `json:"restarts_in_place,omitempty"`
	// How long empty nodes that share a DNS name in `seeds` wait before they form a new cluster. Keep it longer than
	// DNS answers are cached. Lists of nodes, a single node and nodes that restore an archive don't wait.
	// Default: `"35s"`.
	BootstrapWait Duration `json:"bootstrap_wait,omitempty"`
	// The file with [the cluster's secret](../operations/security.md#secure-a-cluster-with-a-secret), which
	// enables TLS on all ports and admits new nodes. It is reread when it changes. A relative path is resolved from
	// the configuration file's directory. Default: the secret in `$LEDGERKV_SECRET`, if any.
	SecretFile string `json:"secret_file,omitempty"`
	// The ID of a lost member that this node replaces when it joins through `seeds`. Default: none.
	Replace string `json:"replace,omitempty"`
	// Lets the node [rejoin the cluster under the same name](../operations/membership.md#rejoin-with-an-empty-disk)
	// after it has lost its directory. A node that keeps its peer address does so without this setting.
	// Requires `seeds`, or other nodes in `peers`. Default: `false`.
	Rejoin bool `json:"rejoin,omitempty"`
	// Lets new nodes join through `seeds` without the secret or a certificate from `cert node --join`. Set it on
	// every member. Default: `false`.
	AllowJoin bool `json:"allow_join,omitempty"`
	// Serves no data until [authentication](../operations/security/users.md#require-authentication) is enabled.
	// Default: `false`.
	RequireAuth bool `json:"require_auth,omitempty"`
	// The storage engine of this node's stores: `pebble` (on disk) or `btree` (in memory).
	// Default: `pebble`.
	Engine kv.EngineKind `json:"engine"`
	// The groups that every node has, besides those from `ledgerkv group create`. A node refuses to start
	// if the list omits a group that it had before, unless that group was dropped. Default: the
	// store `kv` with ID 1 and the log `log` with ID 2.
	Groups []Group `json:"groups"`
	// How long the node keeps the files of a group that was dropped or has moved to other nodes.
	// Default: `"1h"`.
	KeepDropped Duration `json:"keep_dropped,omitempty"`
	// Raft's timers.
	Timings Timings `json:"timings,omitzero"`
	// The node's resource limits.
	Limits Limits `json:"limits,omitzero"`
	// Continuous backups of all groups. Use the same settings on every node. Default: off.
	Archive Archive `json:"archive,omitzero"`
	// Enables TLS on all ports. Relative paths in this object are resolved from the configuration
	// file's directory. Default: no TLS, unless the node has a secret.
	TLS *TLS `json:"tls,omitempty"`
	// Who can see [the admin pages](../operations/security/ports.md#the-admin-port): an object with the keys
	// `profiles`, `metrics`, `status` and `data` (the [console](../operations/console.md)). Each value is `open`,
	// `identity` (authenticated clients only; needs a secret or `tls`) or `off`. Default: `off` for `data`, and
	// for `profiles` off loopback; otherwise `identity` with TLS or users, and `open` without.
	AdminAccess server.AdminAccess `json:"admin_access,omitzero"`
	// The log level: `debug`, `info`, `warn` or `error`. Default: `info`.
	LogLevel string `json:"log_level,omitempty"`
	// The format of [the node's log messages](../operations/logging.md#the-log): `text` or `json`. Default:
	// `text`.
	LogFormat string `json:"log_format,omitempty"`
	// The threshold for [logging a request as slow](../operations/logging.md#slow-requests). `"0s"` disables this
	// logging. Default: `"500ms"`.
	SlowRequest *Duration `json:"slow_request,omitempty"`
	// The [audit log](../operations/logging.md#audit-log) file. A relative path in the configuration file is resolved
	// from the data directory. Default: off.
	AuditLog string `json:"audit_log,omitempty"`
	// Shows [whole keys](../operations/logging.md#keys) in the log and the audit log. Default: only their prefixes.
	LogFullKeys bool `json:"log_full_keys,omitempty"`

	// Insecure comes only from the flag or its variable. In the file, it would outlive the move to a secret.
	Insecure bool `json:"-"`
}

// Archive holds the settings of kv.ArchiveOptions.
type Archive struct {
	// The destination: the absolute path of a directory that all nodes share, or a URL such as
	// `s3://bucket/prefix`. Required.
	To string `json:"to"`
	// The time between the starts of backups, at least 100 ms. A slow or failed backup can delay the
	// next one. Default: `"5s"`.
	Interval Duration `json:"interval,omitempty"`
	// Once a store's last archived snapshot is this old, the node archives a new one if the store has
	// changed. Growth of the store's log can trigger a snapshot [sooner](#archived-snapshots).
	// Default: `"24h"`.
	SnapshotEvery Duration `json:"snapshot_every,omitempty"`
	// How far back you want to be able to restore, such as `"168h"`. Once an hour, or more often for a
	// short period, older backups are pruned, including those of `backup create`. Data that is still
	// needed is copied again after half of this period. Default: no pruning.
	Keep Duration `json:"keep,omitempty"`
	// Public keys from `age-keygen`, with which to encrypt snapshots and logs. The node needs no
	// private key. Default: no encryption.
	Recipients []string `json:"recipients,omitempty"`
	// [Restore the latest backup](../operations/backup.md#restore-automatically) when all peers and seeds start empty.
	// Default: `false`.
	RestoreIfEmpty bool `json:"restore_if_empty,omitempty"`
	// The file with the private key, which `restore_if_empty` and `group restore` need for an encrypted archive. A
	// relative path starts at the data directory. Default: none.
	IdentityFile string `json:"identity_file,omitempty"`
}

// TLS holds the settings of secure.Options.
type TLS struct {
	// The node's certificate, a PEM file. Required without a secret.
	Cert string `json:"cert"`
	// The certificate's private key, a PEM file. Required with `cert`.
	Key string `json:"key"`
	// The certificate authorities that sign the certificates of nodes and clients, a PEM file.
	// Required without a secret.
	CA string `json:"ca"`
	// The [certificate revocation lists](../operations/security/tls.md#revoke-a-certificate), a PEM or DER file. Default:
	// none.
	CRL string `json:"crl,omitempty"`
	// Also accepts connections without TLS, and connects to peers that have no TLS. Set it while a
	// running cluster migrates to TLS. Default: `false`.
	AcceptPlain bool `json:"accept_plain,omitempty"`
	// Accepts clients without a certificate, such as those that use tokens. Default: `false`.
	OpenToClients bool `json:"open_to_clients,omitempty"`
}

// in returns t with its relative paths joined to dir.
func (t TLS) in(dir string) TLS {
	for _, path := range []*string{&t.Cert, &t.Key, &t.CA, &t.CRL} {
		*path = pathIn(dir, *path)
	}
	return t
}

func pathIn(dir, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// Peer is an initial member of the cluster.
type Peer struct {
	// The member's node ID. Required.
	ID string `json:"id"`
	// The address at which other nodes reach the member. To change it, see [how to move a
	// node](../operations/membership.md#other-changes). Required.
	Peer string `json:"peer"`
	// The address at which clients reach the member. If the member announces its own client address,
	// that address overrides this setting. Default: see [default addresses](#default-addresses).
	Client string `json:"client,omitempty"`
	// The address of the member's admin port. If the member reports its own admin address, that
	// address overrides this setting. Default: see [default addresses](#default-addresses).
	Admin string `json:"admin,omitempty"`
}

// The kinds of groups.
const (
	KindKV  = "kv"
	KindLog = "log"
)

// Group is a group of the cluster.
type Group struct {
	// The group's permanent ID, 1 or more. Required.
	ID uint64 `json:"id"`
	// The group's permanent name. Required.
	Name string `json:"name"`
	// `kv` for a store, or `log` for a log group. The kind cannot be changed. Required.
	Kind string `json:"kind"`
	// The size of each segment (log file) in bytes: a power of two from 64 KiB to 1 TiB. It must be
	// the same on every node and cannot be changed. Default: 16 MiB for a store, 64 MiB for a log.
	SegmentSize uint64 `json:"segment_size,omitempty" unit:"bytes"`
	// The least amount of log that [automatic trimming](#retention) keeps, unless `trim_any_age_from`
	// applies. In a store, only the log before the latest snapshot counts toward this amount.
	// Default: 64 MiB for a store, or less [in a small one](../operations/disk-space.md#small-stores) and
	// [after a large delete](../operations/disk-space.md#after-a-large-delete); off for a log.
	KeepBytes uint64 `json:"keep_bytes,omitempty" unit:"bytes"`
	// Logs only. The age after which entries [can be trimmed](#retention), such as `"24h"`. Default:
	// off.
	KeepFor Duration `json:"keep_for,omitempty"`
	// Logs only. The hours (0 to 23, in the leader's local time) in which `keep_for` trims the log.
	// `[4]` means 04:00 to 04:59. Default: any hour.
	TrimHours []int `json:"trim_hours,omitempty"`
	// Logs only. A fraction from 0 to 1. While more than this fraction of the leader's disk is in
	// use, `trim_hours` is ignored. Default: off.
	TrimAnyHourFrom float64 `json:"trim_any_hour_from,omitempty"`
	// Logs only. A fraction, such as `0.85`. While more than this fraction of the leader's disk is
	// in use, entries are [trimmed](#retention) regardless of `keep_for`, `keep_bytes` and
	// `trim_hours`. Default: off.
	TrimAnyAgeFrom float64 `json:"trim_any_age_from,omitempty"`
	// Stores only. The store takes a snapshot once its log has grown by this many bytes since the
	// last snapshot. If the last snapshot is larger than this value, the log must grow by that
	// snapshot's size. A checkpoint counts with at most `keep_bytes`. Default: 256 MiB, or less
	// [in a small store](../operations/disk-space.md#small-stores).
	SnapshotBytes uint64 `json:"snapshot_every_bytes,omitempty" unit:"bytes" saved:"image_every_bytes"`
	// Stores only. Also takes a snapshot when this many entries have been applied since the last
	// snapshot. Default: off.
	SnapshotCount uint64 `json:"snapshot_every_entries,omitempty" saved:"image_every_entries"`
	// Stores only. The [age limit](#retention) of the history. A revision's age counts from when the
	// next revision is written. Default: `"10m"`, or `"1h"` on a node with `etcd` set.
	KeepHistory Duration `json:"keep_history,omitempty"`
	// Stores only. The [size limit](#retention) of the history. The store uses this value or half the
	// size of its latest snapshot, whichever is larger. Default: 128 MiB.
	HistoryBytes uint64 `json:"keep_history_bytes,omitempty" unit:"bytes"`
}

// Timings are the node's timers.
type Timings struct {
	// The resolution of Raft's timers, from 1 ms up to `heartbeat`. Default: `"10ms"`.
	Tick Duration `json:"tick,omitempty"`
	// The interval between a leader's periodic heartbeats, at most a third of `election`. An idle group
	// can pause them. Default: `"75ms"`.
	Heartbeat Duration `json:"heartbeat,omitempty"`
	// The [election timeout](#timeouts-and-lease-reads). Default: `"500ms"`.
	Election Duration `json:"election,omitempty"`
	// The [commit timeout](#timeouts-and-lease-reads), at least `election`. Default: `"1s"`, or twice
	// `election` if that is more.
	Commit Duration `json:"commit,omitempty"`
	// The duration of the leader's lease, which enables [lease reads](#timeouts-and-lease-reads).
	// Default: off.
	Lease Duration `json:"lease,omitempty"`
}

// Limits bound the resources that a node uses.
type Limits struct {
	// Memory for Pebble's caches, at least 1 MiB. Pebble's memtables use additional memory. Default:
	// 80 MiB, or an eighth of the memory limit if that is less, and [more with use](../operations/memory.md).
	CacheBytes int64 `json:"cache_bytes,omitempty" unit:"bytes"`
	// The node's [memory limit](../operations/memory.md#memory-limit), at least 32 MiB. With 0, the node ignores
	// all limits and refuses no write for lack of memory. Default: the cgroup's limit, or `GOMEMLIMIT`.
	MemoryLimit *int64 `json:"memory_limit,omitempty" unit:"bytes"`
	// The [memory budget](../operations/memory.md#memory-budget) for requests and responses, at least 64 MiB.
	// Default: 192 MiB.
	MemoryBudget int64 `json:"memory_budget,omitempty" unit:"bytes"`
	// The limit on the total rate at which the node sends snapshots to its peers, at least 64 KiB per
	// second. Default: 64 MiB per second.
	SnapshotBytesPerSecond int64 `json:"snapshot_bytes_per_second,omitempty" unit:"bytes" saved:"image_bytes_per_second"`
	// The limit on the average rate at which the node rereads its files to detect damage. 0 disables
	// this check. Default: 1 MiB per second.
	ScrubBytesPerSecond *int64 `json:"scrub_bytes_per_second,omitempty" unit:"bytes"`
}

// Memory returns MemoryLimit as kv.HostOptions expects it: 0 for the default, negative for off.
func (l Limits) Memory() int64 {
	switch {
	case l.MemoryLimit == nil:
		return 0
	case *l.MemoryLimit == 0:
		return -1
	}
	return *l.MemoryLimit
}

// Scrub returns ScrubBytesPerSecond as node.Options expects it: 0 for the default, negative for off.
func (l Limits) Scrub() int64 {
	switch {
	case l.ScrubBytesPerSecond == nil:
		return 0
	case *l.ScrubBytesPerSecond == 0:
		return -1
	}
	return *l.ScrubBytesPerSecond
}

// Duration is a time.Duration that is written like 500ms.
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(written []byte) error {
	v, err := units.Duration(string(written))
	switch {
	case err != nil:
		return fmt.Errorf("%w, found %q", err, written)
	case v < 0:
		return fmt.Errorf("expected no negative time, found %q", written)
	}
	*d = Duration(v)
	return nil
}

// DefaultGroups returns the groups that a cluster has by default.
func DefaultGroups() []Group {
	return []Group{{ID: 1, Name: "kv", Kind: KindKV}, {ID: 2, Name: "log", Kind: KindLog}}
}

// UsersGroup returns the group that holds the users of all groups: the key-value group with the
// lowest id. It returns "" if there is none, in which case the cluster can have no users.
func (c *Config) UsersGroup() string {
	var first Group
	for _, g := range c.Groups {
		if g.Kind == KindKV && (first.ID == 0 || g.ID < first.ID) {
			first = g
		}
	}
	return first.Name
}

// The default ports, and the offsets of the other ports from the peer port when only that is known.
const (
	DefaultClientPort, DefaultPeerPort, DefaultAdminPort = 7411, 7412, 7413
	clientOffset, adminOffset                            = 10_000, 20_000
	maxPort                                              = 65_535
)

// SetDefaults fills in what is not set.
func (c *Config) SetDefaults() {
	for _, address := range []*string{&c.Client, &c.Peer, &c.Admin, &c.Etcd} {
		// Both forms listen on all interfaces, with IPv4 and IPv6. Older releases read only this one.
		if host, port, err := net.SplitHostPort(*address); err == nil && host == "" {
			*address = net.JoinHostPort("0.0.0.0", port)
		}
	}
	if c.Voters == 0 || len(c.Peers) > 0 { // Otherwise SetName chooses the ID, which is no part of the file.
		orString(&c.ID, "n1")
	}
	orString(&c.Cluster, "ledgerkv")
	orString((*string)(&c.Engine), string(kv.Pebble))
	orString(&c.LogLevel, "info")
	if len(c.Groups) == 0 {
		c.Groups = DefaultGroups()
	}
	for i := range c.Peers {
		p := &c.Peers[i]
		if p.ID == c.ID {
			orString(&p.Client, reachable(c.Client, p.Peer))
			orString(&p.Admin, reachable(c.Admin, p.Peer))
		}
		orString(&p.Client, shifted(p.Peer, clientOffset))
		orString(&p.Admin, shifted(p.Peer, adminOffset))
	}
	self, _ := c.peer(c.ID)
	orString(&c.Client, self.Client)
	orString(&c.Peer, self.Peer)
	orString(&c.Admin, self.Admin)
	if c.Joins() && c.Peer != "" {
		orString(&c.Client, shifted(c.Peer, clientOffset))
		orString(&c.Admin, shifted(c.Peer, adminOffset))
	}
	if len(c.Peers) == 0 {
		orString(&c.Client, local(DefaultClientPort))
		orString(&c.Peer, local(DefaultPeerPort))
		orString(&c.Admin, local(DefaultAdminPort))
	}
}

// SetName sets an empty ID to the name that the directory has, or to a new one. REQUIRES: SetDefaults.
func (c *Config) SetName(dir string) {
	if c.ID == "" {
		c.ID = string(datadir.NodeName(fs.OS, dir, rand.Uint64()))
	}
}

func local(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// reachable returns the address at which others reach a node that listens on address. If address
// means all interfaces, such as 0.0.0.0, the host is taken from peer. It returns "" for "".
func reachable(address, peer string) string {
	host, port, _ := net.SplitHostPort(address)
	if at, _, err := net.SplitHostPort(peer); err == nil && net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort(at, port)
	}
	return address
}

func orString(s *string, value string) {
	if *s == "" {
		*s = value
	}
}

// ClientOf derives a node's client address from its peer address. It returns "" if that is impossible.
func ClientOf(peer string) string { return shifted(peer, clientOffset) }

// ClientRule returns the function that derives the client address of a member that has announced none, or nil.
// With Voters, all nodes have the same settings, so a rule that is wrong for this node is wrong for the others.
// REQUIRES: SetDefaults.
func (c *Config) ClientRule() func(peer string) string {
	_, own, _ := net.SplitHostPort(c.Client)
	_, derived, _ := net.SplitHostPort(ClientOf(c.Peer))
	if c.Voters > 0 && own != derived {
		return nil
	}
	return ClientOf
}

// shifted returns address with its port raised by an offset, or lowered by it if the sum is not a
// valid port. It returns "" if neither is valid.
func shifted(address string, by int) string {
	host, port, err := net.SplitHostPort(address)
	n, perr := strconv.Atoi(port)
	if err != nil || perr != nil || n < 1 || n > maxPort {
		return ""
	}
	if n+by > maxPort {
		by = -by
	}
	return net.JoinHostPort(host, strconv.Itoa(n+by))
}

func (c *Config) peer(id string) (Peer, bool) {
	for _, p := range c.Peers {
		if p.ID == id {
			return p, true
		}
	}
	return Peer{}, false
}

// Joins reports whether a new directory is for a node that joins a running cluster.
func (c *Config) Joins() bool {
	_, listed := c.peer(c.ID)
	return c.Join || (len(c.Seeds) > 0 && !listed)
}

// Members returns the nodes of the cluster: Peers, or this node alone if Peers does not list it.
func (c *Config) Members() []Peer {
	if _, listed := c.peer(c.ID); !listed {
		return []Peer{{ID: c.ID, Peer: c.Peer, Client: c.Client, Admin: c.Admin}}
	}
	return c.Peers
}

// Self returns the addresses at which others reach this node: its listen addresses, or more widely
// reachable ones from Peers.
func (c *Config) Self() Peer {
	said, _ := c.peer(c.ID)
	return Peer{
		ID: c.ID, Peer: listen.MostReachable(c.Peer, said.Peer),
		Client: listen.MostReachable(c.Client, said.Client), Admin: listen.MostReachable(c.Admin, said.Admin),
	}
}

// ReachableEtcd returns the address at which etcd clients on other machines reach the node, as far
// as that is known. If Etcd has no host, it uses the host of another port.
func (c *Config) ReachableEtcd() string {
	if c.EtcdAdvertise != "" {
		return c.EtcdAdvertise
	}
	host, port, err := net.SplitHostPort(c.Etcd)
	if err != nil {
		return c.Etcd
	}
	if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
		return c.Etcd
	}
	if other, _, err := net.SplitHostPort(c.Self().Client); err == nil {
		host = other
	}
	return net.JoinHostPort(host, port)
}
