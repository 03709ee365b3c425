package config

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// Flags are the settings as flags. They override the file.
type Flags struct {
	seeds, replace, clusterID                                               string
	join, rejoin, allowJoin, acceptPlain, requireAuth, restartsInPlace      boolValue
	id, cluster, client, peer, admin, peers, clients, engine, groups, level string
	tick, heartbeat, election, lease, keepDropped, bootstrapWait            time.Duration
	cacheBytes, memoryBudget, snapshotBytesPerSecond                        int64
	tls                                                                     TLS
	etcd                                                                    string
	adminAccess                                                             string
	archive                                                                 archiveFlags
	log                                                                     logFlags
	etcdPort                                                                etcdFlags

	voters   int
	zone     string
	secret   SecretFlag
	insecure boolValue
}

// zoneVariable is for platforms that give each replica the same command line.
const zoneVariable = "LEDGERKV_SERVER_ZONE"

// restartsInPlaceVariable is how the chart passes --restarts-in-place.
const restartsInPlaceVariable = "LEDGERKV_SERVER_RESTARTS_IN_PLACE"

// InsecureVariable has the effect of the flag --insecure.
const InsecureVariable = "LEDGERKV_INSECURE"

// boolValue is a flag that is true, false or unset. If it is unset, the file's setting applies.
type boolValue struct{ given *bool }

// String implements flag.Value.
func (b *boolValue) String() string {
	if b.given == nil {
		return "false"
	}
	return strconv.FormatBool(*b.given)
}

// Set implements flag.Value.
func (b *boolValue) Set(text string) error {
	v, err := strconv.ParseBool(text)
	b.given = &v
	return err
}

// IsBoolFlag lets the flag be used without a value, which means true.
func (b *boolValue) IsBoolFlag() bool { return true }

func (b *boolValue) apply(to *bool) {
	if b.given != nil {
		*to = *b.given
	}
}

// Define declares the flags.
func (f *Flags) Define(flags *flag.FlagSet) {
	flags.StringVar(&f.id, "id", "", "`ID` of this node (default n1; with --voters and no --peers, a generated name)")
	flags.StringVar(&f.cluster, "cluster", "", "`name` of the cluster (default ledgerkv)")
	flags.StringVar(&f.clusterID, "cluster-id", "",
		"`ID` of the only cluster that the node may belong to; the node then never forms one")
	flags.DurationVar(&f.keepDropped, "keep-dropped", 0,
		"how long to keep the files of a group that was dropped or has moved (default 1h)")
	flags.StringVar(&f.client, "client", "",
		"`host:port` to listen on for clients (default this node's address in --clients, if any;\n"+
			"else the peer port + 10000 if --peers is set or a joining node sets --peer; else 127.0.0.1:7411)")
	flags.StringVar(&f.peer, "peer", "",
		"`host:port` to listen on for other nodes\n"+
			"(default this node's address in --peers; 127.0.0.1:7412 if --peers is not set)")
	flags.StringVar(&f.admin, "admin", "",
		"`host:port` for health checks, metrics and profiles\n"+
			"(default the peer port + 20000 if --peers is set or a joining node sets --peer; else 127.0.0.1:7413)")
	flags.StringVar(&f.etcd, "etcd", "", "`host:port` to listen on for etcd clients (default off)")
	f.etcdPort.define(flags)
	flags.StringVar(&f.peers, "peers", "",
		"initial `members`, as n1=host:port,n2=host:port or DLedger's n0-host:port;n1-host:port\n"+
			"(list this node too, unless it joins with --seeds)")
	flags.Var(&f.join, "join", "start a new node that will be added to an existing cluster")
	flags.StringVar(&f.seeds, "seeds", "",
		"peer `addresses` of some nodes, as host:port,..., the same on every node; an empty node\n"+
			"joins or rejoins their cluster, and if all of them are empty, they form one")
	flags.IntVar(&f.voters, "voters", 0,
		"`number` of nodes that vote, the same on every node; the cluster then manages its members (default off)")
	flags.DurationVar(&f.bootstrapWait, "bootstrap-wait", 0,
		"how long empty nodes behind one DNS name wait for a running cluster before they form one (default 35s)")
	flags.StringVar(&f.zone, "zone", "",
		"`name` of the node's failure domain; voters are spread over the zones (or set $"+zoneVariable+")")
	flags.Var(&f.restartsInPlace, "restarts-in-place",
		"the node returns with its disk, so its placed replicas wait for it if it stops alone")
	f.secret.Define(flags, "enables TLS on all ports, and admits new nodes")
	flags.Var(&f.insecure, "insecure",
		"run without a secret or certificates, even off loopback: anyone who reaches a port has full access\n"+
			"(never saved; or set $"+InsecureVariable+" to true)")
	flags.StringVar(&f.replace, "replace", "", "`ID` of a lost member that this node replaces; needs --seeds")
	flags.Var(&f.rejoin, "rejoin", "if the data directory was lost, rejoin the cluster under the same ID")
	flags.Var(&f.requireAuth, "require-auth", "serve no data until authentication is enabled")
	flags.Var(&f.allowJoin, "allow-join", "accept new nodes that ask to join with --seeds")
	flags.StringVar(&f.clients, "clients", "",
		"client addresses of the `members`, in the syntax of --peers\n(default derived from each "+
			"member's peer address; this node's is derived from --client, if set)")
	flags.StringVar(&f.engine, "engine", "", "storage `engine` of the stores: pebble or btree (default pebble)")
	flags.StringVar(&f.groups, "groups", "",
		"the cluster's `groups`, as id:name:kind,..., where kind is kv or log (default 1:kv:kv,2:log:log)")
	flags.StringVar(&f.level, "log-level", "", "log `level`: debug, info, warn or error (default info)")
	flags.DurationVar(&f.tick, "tick", 0, "resolution of Raft's timers (default 10ms)")
	flags.DurationVar(&f.heartbeat, "heartbeat", 0, "heartbeat interval (default 75ms)")
	flags.DurationVar(&f.election, "election", 0, "election timeout (default 500ms)")
	flags.DurationVar(&f.lease, "lease", 0,
		"duration of the leader lease for lease reads; must be the same on every node (default off)")
	flags.Int64Var(&f.memoryBudget, "memory-budget", 0,
		"`bytes` of memory for the requests and answers of clients (default 192 MiB)")
	flags.Int64Var(&f.cacheBytes, "cache-bytes", 0,
		"`bytes` of memory for Pebble's caches (default up to 80 MiB, and more with use)")
	flags.StringVar(&f.tls.Cert, "tls-cert", os.Getenv("LEDGERKV_SERVER_TLS_CERT"),
		"node certificate `file`; enables TLS on all ports (or set $LEDGERKV_SERVER_TLS_CERT)")
	flags.StringVar(&f.tls.Key, "tls-key", os.Getenv("LEDGERKV_SERVER_TLS_KEY"),
		"private key `file` of the node certificate (or set $LEDGERKV_SERVER_TLS_KEY)")
	flags.StringVar(&f.tls.CA, "tls-ca", os.Getenv("LEDGERKV_SERVER_TLS_CA"),
		"CA certificate `file` for verifying nodes and clients (or set $LEDGERKV_SERVER_TLS_CA)")
	flags.StringVar(&f.tls.CRL, "tls-crl", os.Getenv("LEDGERKV_SERVER_TLS_CRL"),
		"certificate revocation list `file` (or set $LEDGERKV_SERVER_TLS_CRL)")
	flags.Var(&f.acceptPlain, "tls-accept-plain",
		"also accept connections without TLS; use it while a running cluster migrates to TLS")
	flags.StringVar(&f.adminAccess, "admin-access", "",
		"who may view the pages of the admin port, as `profiles=...,metrics=...,status=...,data=...`:\n"+
			"each value is open, identity (authenticated clients only) or off\n"+
			"(default identity with TLS or users, else open; off for data, and for profiles off loopback).\n"+
			"The bearer token in $LEDGERKV_METRICS_TOKEN is an identity for /metrics alone")
	f.archive.define(flags)
	f.log.define(flags)
	flags.Int64Var(&f.snapshotBytesPerSecond, "snapshot-bytes-per-second", 0,
		"rate limit for sending snapshots, in `bytes` per second (default 64 MiB)")
}

// Names are the names of the flags that have a key in the file, which are all but --insecure.
var Names = []string{
	"id", "cluster", "client", "peer", "admin", "etcd", "peers", "join", "clients", "engine", "groups",
	"log-level", "tick", "heartbeat", "election", "lease", "cache-bytes", "memory-budget",
	"tls-cert", "tls-key", "tls-ca", "tls-accept-plain", "admin-access",
	"etcd-advertise", "etcd-explicit-auth", "etcd-tls12", "tls-crl", "etcd-max-txn-ops",
	"etcd-max-request-bytes", "seeds", "replace", "rejoin", "allow-join", "snapshot-bytes-per-second",
	"log-format", "slow-request", "audit-log", "archive", "archive-interval", "archive-snapshot-every",
	"archive-keep", "archive-recipients", "cluster-id", "keep-dropped", "require-auth",
	"voters", "zone", "secret-file", "bootstrap-wait", "restarts-in-place", "log-full-keys",
}

// Apply overrides a configuration with the flags that were set.
func (f *Flags) Apply(c *Config) error {
	for _, s := range []struct {
		from string
		to   *string
	}{
		{f.id, &c.ID}, {f.cluster, &c.Cluster}, {f.client, &c.Client}, {f.peer, &c.Peer},
		{f.admin, &c.Admin}, {f.etcd, &c.Etcd}, {f.level, &c.LogLevel}, {f.clusterID, &c.ClusterID},
	} {
		if s.from != "" {
			*s.to = s.from
		}
	}
	f.etcdPort.apply(c)
	f.join.apply(&c.Join)
	f.rejoin.apply(&c.Rejoin)
	f.requireAuth.apply(&c.RequireAuth)
	f.allowJoin.apply(&c.AllowJoin)
	c.Replace = cmp.Or(f.replace, c.Replace)
	c.Voters = cmp.Or(f.voters, c.Voters)
	c.Zone = cmp.Or(f.zone, os.Getenv(zoneVariable), c.Zone)
	if f.engine != "" {
		c.Engine = kv.EngineKind(f.engine)
	}
	// A node that ignored the variable could form a cluster before its peers are up.
	if os.Getenv("LEDGERKV_SERVER_BOOTSTRAP_WAIT") != "" {
		return errors.New("$LEDGERKV_SERVER_BOOTSTRAP_WAIT is not supported: unset it, and pass --bootstrap-wait")
	}
	for _, d := range []struct {
		from time.Duration
		to   *Duration
	}{
		{f.tick, &c.Timings.Tick}, {f.heartbeat, &c.Timings.Heartbeat}, {f.election, &c.Timings.Election},
		{f.lease, &c.Timings.Lease}, {f.keepDropped, &c.KeepDropped}, {f.bootstrapWait, &c.BootstrapWait},
	} {
		if d.from != 0 {
			*d.to = Duration(d.from)
		}
	}
	for _, n := range []struct {
		from int64
		to   *int64
	}{
		{f.cacheBytes, &c.Limits.CacheBytes}, {f.memoryBudget, &c.Limits.MemoryBudget},
		{f.snapshotBytesPerSecond, &c.Limits.SnapshotBytesPerSecond},
	} {
		if n.from != 0 {
			*n.to = n.from
		}
	}
	if f.adminAccess != "" {
		if err := setAdminAccess(&c.AdminAccess, f.adminAccess); err != nil {
			return err
		}
	}
	if err := cmp.Or(f.applyTLS(c), f.archive.apply(&c.Archive)); err != nil {
		return err
	}
	return cmp.Or(f.secret.apply(c), f.log.apply(c), f.applyLists(c), f.applyRestartsInPlace(c), f.applyInsecure(c))
}

// boolVariable returns the value of an environment variable, which is unset if the variable is empty.
func boolVariable(name string) (boolValue, error) {
	var variable boolValue
	if text := os.Getenv(name); text != "" && variable.Set(text) != nil {
		return boolValue{}, fmt.Errorf("$%s: expected true or false, found %q", name, text)
	}
	return variable, nil
}

func (f *Flags) applyInsecure(c *Config) error {
	variable, err := boolVariable(InsecureVariable)
	if err != nil {
		return err
	}
	variable.apply(&c.Insecure)
	f.insecure.apply(&c.Insecure)
	return nil
}

func (f *Flags) applyRestartsInPlace(c *Config) error {
	variable, err := boolVariable(restartsInPlaceVariable)
	if err != nil {
		return err
	}
	c.RestartsInPlace = cmp.Or(f.restartsInPlace.given, c.RestartsInPlace, variable.given)
	return nil
}

func (f *Flags) applyTLS(c *Config) error {
	plain := f.acceptPlain.given
	if f.tls == (TLS{}) && (plain == nil || (c.TLS == nil && !*plain)) {
		return nil
	}
	t := TLS{}
	if c.TLS != nil {
		t = *c.TLS
	}
	for _, file := range []struct {
		from string
		to   *string
	}{{f.tls.Cert, &t.Cert}, {f.tls.Key, &t.Key}, {f.tls.CA, &t.CA}, {f.tls.CRL, &t.CRL}} {
		if file.from != "" {
			path, err := filepath.Abs(file.from) // in the file, paths are relative to the node's directory
			if err != nil {
				return err
			}
			*file.to = path
		}
	}
	f.acceptPlain.apply(&t.AcceptPlain)
	c.TLS = &t
	return nil
}

func (f *Flags) applyLists(c *Config) (err error) {
	if f.groups != "" {
		if c.Groups, err = ParseGroups(f.groups); err != nil {
			return err
		}
	}
	if f.seeds != "" {
		c.Seeds = strings.Split(strings.ReplaceAll(f.seeds, " ", ""), ",")
	}
	if f.peers != "" {
		if c.Peers, err = ParsePeers(f.peers); err != nil {
			return err
		}
	}
	if f.clients == "" {
		return nil
	}
	clients, err := ParsePeers(f.clients)
	if err != nil {
		return err
	}
	for _, x := range clients {
		i := slices.IndexFunc(c.Peers, func(p Peer) bool { return p.ID == x.ID })
		if i < 0 {
			return fmt.Errorf("--clients has an address for %q, but no peer has that id: add it to --peers, "+
				"or omit --clients and give this node's own address with --client", x.ID)
		}
		c.Peers[i].Client = x.Peer
	}
	return nil
}
