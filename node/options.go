package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/secure"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Options are a node's settings. Zero values mean the defaults.
type Options struct {
	// Dir is the node's data directory. It is created if necessary. Required.
	Dir string
	// ID names the node in its cluster, 1 to 64 bytes. Default "n1". With Voters and without Peers, the default
	// is the name that the directory has, or a generated one for a new directory.
	ID NodeID
	// Cluster names the cluster; nodes of different clusters refuse each other. Default "ledgerkv".
	Cluster string
	// ClusterID, if set, is the ID of the only cluster that the node may belong to, besides the successors of
	// that cluster; see [Node.Lineage]. The node then never forms a cluster, even if all disks are lost.
	ClusterID string
	// Peers are the initial members, including this node. If the list is empty, and neither Join
	// nor Seeds is set, the node forms a cluster of one. Such a node opens no port unless Listen is
	// set.
	Peers []Peer
	// Join starts a new node that is to be added to a running cluster; see [Node.StartJoin] and
	// Group.ChangeMembers. The node takes part in no group until it is added. With Join, Peers may be
	// empty. If Peers lists this node and other members, the node also tries to reach those members
	// at the listed addresses. Join has no effect on a directory that has taken part in a cluster.
	Join bool
	// Seeds are the peer addresses of up to 64 nodes, and can be the same on every node forever. An empty
	// node asks them all; see [Node.StartJoin]. If they have a cluster, it joins that: as a spare with Voters,
	// and otherwise as a voter. If they are all empty and have the same Seeds, they form a cluster, unless
	// Peers, Join, Replace or ClusterID is set.
	// If Peers lists the node, it forms the cluster of Peers once all seeds have answered and are empty.
	//
	// A seed may be a DNS name of many nodes. They form a cluster once at least Voters of them, or two without
	// Voters, are listed, and all listed addresses answer. A member that finds no leader asks its seeds where
	// the other members are.
	Seeds []string
	// BootstrapWait is how long empty nodes that share a DNS name in Seeds wait before they form a new cluster. A
	// running cluster finds them only when its DNS cache expires, so keep it longer than that takes. Lists of nodes,
	// a single node and nodes with Restore don't wait. Default 35 s.
	BootstrapWait time.Duration
	// Voters, from 1 to 9, turns on automatic membership: that many nodes vote, and the others are spares.
	// The cluster moves the vote of a node that leaves ([Node.Leave]) or is silent to a spare, and forgets
	// nodes that stay away. Set the same value on every node. Default 0: operators manage the members.
	Voters int
	// Zone names the node's failure domain, such as a rack or an availability zone, in up to 64 bytes. The
	// cluster spreads the voters that it chooses, and the replicas of placed groups, over the zones. Optional.
	Zone string
	// RestartsInPlace says that this node usually returns with its directory after it stops. With Voters, its
	// replicas of placed groups then wait for it, as after a crash. They still move at once if another node is away
	// too, or if their group has no majority without them. By default they move whenever the node stops.
	RestartsInPlace bool
	// Replace names a permanently lost member. This node takes that member's place when joining
	// through Seeds. The lost member is removed from each group when this node becomes a voter in
	// that group. This node joins only after every reachable member has gone ten ElectionTimeouts
	// without hearing from the lost member.
	Replace NodeID
	// Rejoin lets the node rejoin the cluster under its old name (Options.ID) after it has lost its
	// directory. A rejoin happens if the node starts with an empty directory and a running member
	// knows the node's name. The node takes a new member ID, which is its name with a suffix
	// ([raft.NodeID.WithDirectory]). The node then catches up as a learner under the new ID, and the
	// old ID is removed from its groups; see [Node.StartJoin]. The other members need no setting to
	// allow a rejoin. The node contacts the addresses in Peers and Seeds, so at least one of those
	// lists must include another node. With Rejoin, ID may have at most 55 bytes.
	//
	// A node that has Voters, or comes back at its old address, rejoins even without this option. Rejoin can
	// stay set, because a member that still has its directory keeps its ID.
	Rejoin bool
	// Restore, if set, forms the cluster from a backup; kv.ArchiveOptions.RestoreIfEmpty sets it. All Peers and
	// Seeds need it, and [Node.StartJoin]. Once they have all answered and are empty, the one with the lowest name
	// calls Restore. That passes the backup to load, or returns nil if there is none, and then the cluster starts
	// empty unless ClusterID is set. load uses Replicas, Lineage, Begin and TrustClock. After an error the call is
	// repeated, or the node stops if load has begun to write. See also [Options.RestoresAsFounder].
	Restore func(ctx context.Context, load func(RestoreOptions) error) error
	// AllowJoin lets new nodes add themselves to the cluster (see Seeds). Any node that can reach
	// this node's peer port may then join. If TLS is set, the joining node still needs a node
	// certificate. Set AllowJoin on every member. Without AllowJoin, a new member can join through
	// Seeds only if its certificate permits joining (secure.Authority.JoiningNode).
	AllowJoin bool
	// Listen is the address to listen on for peers, host:port. Default: this node's address in Peers.
	// The node normally advertises Listen to its peers. With a wildcard host such as 0.0.0.0, they find
	// an address that leads to the node, also behind a service mesh or source NAT. If only a proxy or
	// another port leads there, put that address in Peers. The node then advertises it.
	Listen string
	// Client is the address at which the program serves its clients: host:port, at most 255 bytes.
	// The node advertises this address to its peers ([Node.ClientOf]), but does not listen on it.
	// Optional.
	Client string
	// TLS secures the default Transport's connections. If TLS is nil, anyone who can reach the peer
	// port can connect, so that port must be on a loopback address.
	TLS *secure.Identity
	// Insecure lets a node without TLS listen on other addresses than loopback, and open a directory that has
	// run with TLS.
	Insecure bool
	// Transport connects the node to its peers. Default: TCP on Listen, or none if the node has no
	// peer port. The node resolves seeds in DNS only for the default. Another Transport can resolve them with a
	// method Resolve(ctx context.Context, address string) ([]string, error).
	Transport transport.Transport
	// FS is the file system. Default: the operating system's.
	FS vfs.FS
	// Clock is the source of time. Default: the system's clock, which on Linux, macOS and Windows
	// keeps advancing while the computer is suspended.
	Clock Clock
	// Seed seeds the randomization of election timeouts. Default: random.
	Seed uint64
	// Owners is the number of goroutines that run the Raft protocol for the node's groups, from 1 to
	// 64. These goroutines are called owner loops. Default: GOMAXPROCS, but at most 64.
	Owners int
	// TickInterval is the resolution of the node's timers. Default 10 ms. If it is a quarter of ElectionTimeout or
	// more, the node uses an eighth of ElectionTimeout instead.
	TickInterval time.Duration
	// ElectionTimeout and HeartbeatInterval are Raft's timers. ElectionTimeout defaults to 500 ms.
	// HeartbeatInterval defaults to 75 ms, and must be at most a third of ElectionTimeout.
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	// LeaderTimeout is how long a leader may be silent, for example in a pause, before it is replaced. Unlike a
	// longer ElectionTimeout, it delays no election at startup or after a leader's connections break. Use the
	// same value on every node. The default and the minimum are ElectionTimeout.
	LeaderTimeout time.Duration
	// CommitTimeout is how long a leader with uncommitted entries may go without a commit before it
	// steps down (for the exceptions, see raft.Config.CommitTimeout). It must be at least ElectionTimeout.
	// The default is 1 s, or ElectionTimeout plus LeaderTimeout if that is more, and up to 16 s while the
	// leader waits for slow disks.
	CommitTimeout time.Duration
	// QuietAfter is how long a group must be idle before it stops sending heartbeats. Failures are
	// then detected by node-to-node heartbeats, which all groups share. QuietAfter must be at least
	// HeartbeatInterval, and the same on every node. Default 10 s, or HeartbeatInterval if that is
	// more. With a negative value, heartbeats never stop. A store that only renews leases, none of
	// which ends within 10 s, counts as idle. After an isolated write, such a store waits only a tenth
	// of QuietAfter. A read keeps an idle group awake for only two HeartbeatIntervals, or for
	// QuietAfter if the group has a GroupOptions.Lease.
	QuietAfter time.Duration
	// ImageBytesPerSecond limits the total rate at which this node sends snapshots. Default
	// 64 MiB/s.
	ImageBytesPerSecond int64
	// ScrubBytesPerSecond is the total rate at which the scrubber, a background task, checks the
	// node's files for damage. The rate is at least one byte per TickInterval. Default 1 MiB/s; a
	// negative value disables scrubbing.
	ScrubBytesPerSecond int64
	// ScrubInterval is the minimum time between the starts of two scrubbing passes over a group's
	// files. The first pass starts when the group is opened. Default 24 h.
	ScrubInterval time.Duration
	// KeepDropped is how long the node keeps the log and snapshots of a group that was dropped or has moved. The
	// state of its machine is dropped at once. Default 1 h.
	// With continuous archiving, a dropped group's files stay up to a day longer while the archive lacks them.
	// A node that is out of space deletes a dropped group's files at once, unless KeepDropped is above the default.
	KeepDropped time.Duration
	// Format is the highest entry format that this node supports. An entry format is a version number
	// that determines the kinds of entries in a log. The node announces Format to its peers, and
	// refuses to open a log that uses a higher format. Default: the highest of this release. Set Format only in
	// tests, to simulate another release of LedgerKV.
	Format uint32
	// Logger receives messages for operators. Default: slog.Default(). Lines are queued and passed to
	// the logger's handler in order, so a slow handler never blocks the node. As the 4 MiB queue
	// fills, new lines are dropped, starting with the least severe. The number of dropped lines is
	// logged. Open, OpenGroup and Close wait up to about 10 s for the queue to drain. A process that
	// exits without Close may lose the last lines.
	Logger *slog.Logger
	// Hooks are callbacks for observing the node.
	Hooks Hooks
}

func (o Options) inner() config.Options { return config.Options{Settings: config.Settings(o)} }

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none. Zero values are valid, except that Dir is required.
func (o Options) Validate() error { return o.inner().Validate() }

// RestoresAsFounder reports whether Options.Restore can take effect. It can't on a node that only joins, or whose
// settings name no address at which other nodes could reach it. Call [Restore] before you open the latter.
func (o Options) RestoresAsFounder() bool { return o.inner().RestoresAsFounder() }

// GroupOptions are a group's settings. Zero values mean the defaults.
type GroupOptions struct {
	// ID and Name identify the group within the cluster. Both are required, and must be the same on
	// every node. Nodes that use the same ID for different groups log the mismatch, and ignore each
	// other in that group.
	ID   GroupID
	Name string
	// Factory opens the group's state machine: a key-value store or a state machine of your own. If
	// Factory is nil, the group is log-only: it has a log but no state machine.
	Factory statemachine.Factory
	// SegmentSize is the size of the log's segments in bytes: a power of two, 64 KiB to 1 TiB. It
	// must be the same on every node, and is fixed when the group is created. Default 64 MiB for a
	// log-only group, and 16 MiB for one with a state machine.
	SegmentSize uint64
	// ImageEveryBytes triggers a snapshot when the log has grown by this many bytes since the last
	// snapshot. If the last snapshot is larger than ImageEveryBytes, the log must grow by that
	// snapshot's size instead, which limits write amplification. A checkpoint counts with at most
	// KeepBytes. The voters of a group take turns, so a snapshot can come up to half an interval early.
	// The setting applies only to stores and your own state machines. Default 256 MiB. By default a small
	// store also takes snapshots by age and, with a continuous archive, by its size (docs/operations/disk-space.md).
	ImageEveryBytes uint64
	// ImageEveryEntries triggers a snapshot when the log has grown by this many entries since the
	// last snapshot, even if ImageEveryBytes has not been reached. The setting applies only to stores
	// and your own state machines. Default: off.
	ImageEveryEntries uint64
	// KeepImages is how many snapshots are kept on disk. Default 2. If KeepImages is left at 0, the
	// older snapshot may be removed early to free disk space. That happens when a store's data has
	// shrunk to a quarter of its peak size (docs/operations/disk-space.md). A large store on Pebble then also keeps
	// one checkpoint in place of its snapshots (statemachine.Checkpointer). Set KeepImages to prevent that.
	KeepImages int
	// KeepBytes is how much of the log to keep. For stores and your own state machines, KeepBytes is
	// measured backward from the last entry that the latest snapshot covers. The kept entries let a
	// peer catch up without a snapshot after a short outage. The default for such a group is 64 MiB.
	// After a store's data has shrunk to a quarter of its peak size, the default is temporarily
	// capped at the size of the latest snapshot. By default a small store keeps its log for a day or two,
	// and only 16 MiB of it if there is a continuous archive.
	//
	// In a log-only group, KeepBytes is measured backward from the end of the log. If both KeepBytes
	// and KeepFor are 0, the log is not trimmed by size or age.
	KeepBytes uint64
	// KeepFor is how long a log-only group keeps entries, even beyond KeepBytes. Time during which
	// the cluster is down does not count. With 0, an entry's age does not matter.
	//
	// With both limits, a log keeps the larger amount, whereas a stream keeps the smaller. Without KeepBytes and
	// TrimHours, entries are trimmed soon after they expire, as by [Group.Trim]. Otherwise only whole segments go.
	KeepFor time.Duration
	// TrimHours are the hours of the day, in the leader's local time, in which a log-only group
	// removes entries older than KeepFor. Only the leader's setting counts. For example, TrimHours[4]
	// allows trimming from 4:00 to 4:59. If no element is true, any hour is allowed.
	TrimHours [24]bool
	// TrimAnyHourFrom and TrimAnyAgeFrom are disk usage thresholds for log-only groups. Each is a
	// fraction of the disk's capacity, from 0 to 1. A threshold of 0 is disabled. While the leader's
	// disk usage exceeds TrimAnyHourFrom, TrimHours is ignored. While that usage exceeds
	// TrimAnyAgeFrom, the oldest segments are removed regardless of KeepBytes, KeepFor and TrimHours,
	// even if other files filled the disk. The last segment is always kept. A follower removes only
	// the entries that its leader has decided to trim, even if the follower's disk is full.
	TrimAnyHourFrom, TrimAnyAgeFrom float64
	// QueueBytes limits the size of the queued proposals, the entries that wait to be appended to the
	// log. Beyond the limit, proposals fail with ErrBusy. Default 16 MiB.
	QueueBytes int
	// TailBytes is the size of the in-memory cache of the newest flushed entries. The cache serves
	// reads of the log and replication to followers. Default 4 MiB. The groups of a kv.Host that use the
	// default share one allowance; see docs/internals/memory.md.
	TailBytes int
	// AppendBytes is the approximate size of the entries in one message to a follower. The default
	// and maximum is 1 MiB.
	AppendBytes uint64
	// InflightBytes limits the unacknowledged data sent to one follower. The default and maximum is
	// 16 MiB.
	InflightBytes uint64
	// UnappliedBytes limits the total size of the entries that are appended but not yet applied.
	// Above the limit, new writes wait until the backlog is within the limit again, or until no entry
	// is ready to be applied. Entries that are replayed after a restart don't count. The setting applies
	// only to stores and your own state machines. Default 64 MiB.
	UnappliedBytes uint64
	// UnsyncedBytes limits the size of the entries that are appended but not yet flushed. Default
	// 64 MiB.
	UnsyncedBytes uint64
	// Lease enables leader leases, with which the leader serves linearizable reads without first
	// confirming its leadership by heartbeats (see Group.LeaseRead). With each heartbeat, followers
	// promise not to vote for another node until Lease has passed. Leases can delay failover: a node
	// does not vote for the duration of Lease after a restart, and a broken connection to the leader
	// no longer triggers an early election.
	//
	// Lease must be the same on every node and at most ElectionTimeout. To allow for clock drift,
	// 90% of Lease must exceed HeartbeatInterval. Default 0: off.
	Lease time.Duration
}

func (o GroupOptions) inner() config.GroupOptions {
	return config.GroupOptions{GroupSettings: config.GroupSettings(o)}
}

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none.
func (o GroupOptions) Validate() error { return o.inner().Validate() }
