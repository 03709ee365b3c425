package serve

import (
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// etcdKeepHistory is how long old revisions are kept on a node with an etcd port: Kubernetes reads
// them for five minutes, and then compacts them itself.
const etcdKeepHistory = time.Hour

// hostOptions translates a node's configuration.
func hostOptions(dir, version string, c *config.Config, log *slog.Logger) (kv.HostOptions, error) {
	identity, err := c.Identity(dir)
	if err != nil {
		return kv.HostOptions{}, err
	}
	return hostOptionsWith(identity, dir, version, c, log)
}

// hostOptionsWith is hostOptions for an identity that is already loaded, or nil.
func hostOptionsWith(
	identity *secure.Identity, dir, version string, c *config.Config, log *slog.Logger,
) (_ kv.HostOptions, err error) {
	foundsWithSeeds := len(c.Seeds) > 0 && !c.Join && (len(c.Peers) == 0 || (c.Archive.RestoreIfEmpty && c.Joins()))
	opts := kv.HostOptions{Engine: c.Engine, CacheBytes: c.Limits.CacheBytes, Node: node.Options{
		Dir: dir, ID: node.NodeID(c.ID), Cluster: c.Cluster, Listen: c.Peer, Client: c.Self().Client,
		TLS: identity, Logger: log, ClusterID: c.ClusterID, KeepDropped: time.Duration(c.KeepDropped),
		Join: c.Joins() && !foundsWithSeeds, Seeds: c.Seeds, Replace: node.NodeID(c.Replace),
		Rejoin: c.Rejoin, AllowJoin: c.AllowJoin, Voters: c.Voters, Zone: c.Zone,
		BootstrapWait: time.Duration(c.BootstrapWait),
		TickInterval:  time.Duration(c.Timings.Tick), HeartbeatInterval: time.Duration(c.Timings.Heartbeat),
		ElectionTimeout: time.Duration(c.Timings.Election), CommitTimeout: time.Duration(c.Timings.Commit),
		ImageBytesPerSecond: c.Limits.SnapshotBytesPerSecond, ScrubBytesPerSecond: c.Limits.Scrub(),
	}}
	opts.Node.RestartsInPlace = c.RestartsInPlace != nil && *c.RestartsInPlace
	opts.Insecure = c.Insecure
	opts.MemoryLimit = c.Limits.Memory()
	opts.Observe = c.Observe()
	if opts.Archive, err = c.Archive.Load(dir); err != nil {
		return kv.HostOptions{}, err
	}
	for _, g := range c.Groups {
		opts.Groups = append(opts.Groups, groupOptions(c, g))
	}
	ports := server.PortOptions{
		Client: c.Client, Admin: c.Admin, AdminAccess: c.AdminAccess, Users: c.UsersGroup(),
		ClientOf: c.ClientRule(), Version: version, MemoryBudget: c.Limits.MemoryBudget, RequireAuth: c.RequireAuth,
	}
	for _, m := range c.Members() {
		id := node.NodeID(m.ID)
		if !foundsWithSeeds {
			opts.Node.Peers = append(opts.Node.Peers, node.Peer{ID: id, Address: m.Peer})
		}
		if m.ID == c.ID {
			m = c.Self()
		}
		ports.Members = append(ports.Members, server.Member{ID: id, Peer: m.Peer, Client: m.Client, Admin: m.Admin})
	}
	opts.Frontends = []kv.Frontend{server.Frontend(ports)}
	if c.Etcd != "" {
		port := etcd.PortOptions{Address: c.Etcd, Advertise: c.ReachableEtcd()}
		port.ExplicitAuth, port.TLS12 = c.EtcdExplicitAuth, c.EtcdTLS12
		port.Limits = etcd.Limits{MaxTxnOps: int(c.EtcdMaxTxnOps), MaxRequestBytes: int(c.EtcdMaxRequestBytes)}
		opts.Frontends = append(opts.Frontends, etcd.Frontend(port))
	}
	return opts, nil
}

func groupOptions(c *config.Config, g config.Group) kv.GroupOptions {
	opts := kv.GroupOptions{Store: g.Kind == config.KindKV, GroupOptions: node.GroupOptions{
		ID: node.GroupID(g.ID), Name: g.Name, SegmentSize: g.SegmentSize, Lease: time.Duration(c.Timings.Lease),
		KeepBytes: g.KeepBytes, KeepFor: time.Duration(g.KeepFor),
		ImageEveryBytes: g.SnapshotBytes, ImageEveryEntries: g.SnapshotCount,
		TrimAnyHourFrom: g.TrimAnyHourFrom, TrimAnyAgeFrom: g.TrimAnyAgeFrom,
	}}
	for _, hour := range g.TrimHours {
		opts.TrimHours[hour] = true
	}
	if opts.Store {
		opts.KeepHistory, opts.HistoryBytes = time.Duration(g.KeepHistory), g.HistoryBytes
		if opts.KeepHistory == 0 && c.Etcd != "" {
			opts.KeepHistory = etcdKeepHistory
		}
	}
	return opts
}
