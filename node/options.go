package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Peer is an initial member of the cluster.
type Peer struct {
	ID NodeID
	// Address is the member's peer address: the host:port at which other nodes connect to it.
	Address string
}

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
	// Join starts a new node that is to be added to a running cluster; see Node.Invite and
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
	// MayBootstrap, if set, returns nil if the node may form a new cluster, and otherwise why it has to wait.
	// A kv.Host sets it to check its archive. An empty node calls it every few seconds, and can join a running
	// cluster whatever it returns. Open waits for the first call, whose ctx ends after a second.
	MayBootstrap func(ctx context.Context) error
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
	// refuses to open a log that uses a higher format. Default HighestFormat. Set Format only in
	// tests, to simulate another release of LedgerKV.
	Format uint32
	// Manual makes the node start no goroutines for its background loops (see [Loop]). A test
	// harness then turns each loop itself. Only LedgerKV's simulator can; test with package kv/kvtest.
	Manual bool
	// Logger receives messages for operators. Default: slog.Default(). Lines are queued and passed to
	// the logger's handler in order, so a slow handler never blocks the node. As the 4 MiB queue
	// fills, new lines are dropped, starting with the least severe. The number of dropped lines is
	// logged. Open, OpenGroup and Close wait up to about 10 s for the queue to drain. A process that
	// exits without Close may lose the last lines. With Manual, the handler is called synchronously.
	Logger *slog.Logger
	// Hooks are callbacks for observing the node.
	Hooks Hooks
}

// Hooks are optional callbacks for observing a node. They may be called concurrently, from any
// goroutine, and must not block. A hook that blocks is reported by [Node.LoopStates] and logged to
// Options.Logger. The Opening hook is not monitored in this way.
type Hooks struct {
	// RoleChanged is called when a replica's role, term, leader or readiness (RoleState.Ready)
	// changes, and when the replica fails.
	RoleChanged func(group GroupID, name string, s RoleState)
	// Failed is called when a replica has stopped because of an error.
	Failed func(group GroupID, name string, err error)
	// Damaged is called when the scrubber (see Options.ScrubBytesPerSecond) or a read of the log
	// finds damage in one of the replica's files. Each pass of the scrubber reports the damage
	// again.
	Damaged func(group GroupID, name string, err error)
	// Repaired is called when damage in a replica's files has been repaired.
	Repaired func(group GroupID, name string, kind RepairKind)
	// Flushed is called when a flush has made n batches of a group's writes durable. d is how long
	// the flush took.
	Flushed func(group GroupID, n int, d time.Duration)
	// Connected is called when an outgoing connection to a peer is established; a node has several
	// connections to each peer. Disconnected is called when an outgoing or incoming connection
	// breaks.
	Connected    func(peer NodeID)
	Disconnected func(peer NodeID, err error)
	// Refused is called when this node refuses a connection, or another node refuses this node's
	// connection. peer is the ID that the other side claims, and may be empty. Refused nodes retry,
	// so the hook may be called often.
	Refused func(peer NodeID, reason string)
	// Dropped is called when n messages to or from a peer are dropped, because of a missing or
	// broken connection or a full queue.
	Dropped func(peer NodeID, n int)
	// Image is called when a snapshot has been created, sent or installed. index is the last entry
	// that the snapshot covers. In a log-only group (see GroupOptions.Factory), a snapshot holds no
	// application data, and only tells a replica where the log begins.
	Image func(group GroupID, event SnapshotEvent, index Index)
	// Opening is called when OpenGroup starts or makes progress. It runs on the goroutine that
	// called OpenGroup.
	Opening func(group GroupID, name string, o Opening)
}

// Opening is the progress of a [Node.OpenGroup] call, as reported to Hooks.Opening.
type Opening struct {
	// Step describes the current step, such as "reading the log". It is empty at the start.
	Step string
	// Done is the number of bytes that this step has processed, out of Total. Both are 0 if
	// unknown.
	Done, Total uint64
}

// Clock is a node's source of time.
type Clock interface {
	// Monotonic returns a time that never decreases. That time must keep advancing while the computer
	// is suspended. Otherwise a leader could serve stale reads under an expired leader lease
	// (GroupOptions.Lease) after the computer resumes.
	Monotonic() Monotonic
	// Wall returns the wall-clock time in nanoseconds since the Unix epoch. That time may jump.
	// While it is far from that of most nodes, the node stamps its entries with theirs.
	Wall() int64
}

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
	// is ready to be applied. The setting applies only to stores and your own state machines. Default
	// 64 MiB.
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

	// These are set by setDefaults if the fields that they name were 0.
	defaultKeepImages, defaultKeepBytes, defaultImageEveryBytes bool
}

// The defaults of ImageEveryBytes, and of KeepBytes in a group with a state machine.
const defaultSnapshotInterval, defaultKeptLog = 256 << 20, 64 << 20

// setName chooses the name of a node that has Voters and no ID. Open stores the name in the node file.
func (o *Options) setName() {
	if o.ID != "" || o.Voters == 0 || len(o.Peers) > 0 || o.Dir == "" {
		return
	}
	o.ID = datadir.NodeName(cmp.Or(o.FS, fs.OS), o.Dir, o.randomForName())
}

// setDefaults replaces zero values with the defaults.
func (o *Options) setDefaults() {
	o.ID = cmp.Or(o.ID, "n1")
	o.Cluster = cmp.Or(o.Cluster, "ledgerkv")
	o.FS = cmp.Or(o.FS, fs.OS)
	o.Dir = fs.Resolve(o.FS, o.Dir)
	if o.Clock == nil {
		o.Clock = systemClock{}
	}
	o.Owners = cmp.Or(o.Owners, min(runtime.GOMAXPROCS(0), 64))
	o.Format = cmp.Or(o.Format, HighestFormat)
	o.TickInterval = cmp.Or(o.TickInterval, 10*time.Millisecond)
	o.ElectionTimeout = cmp.Or(o.ElectionTimeout, 500*time.Millisecond)
	o.HeartbeatInterval = cmp.Or(o.HeartbeatInterval, 75*time.Millisecond)
	// The core takes a gap of a quarter of ElectionTimeout for a pause, and would put off its election at every tick.
	if 4*o.TickInterval >= o.ElectionTimeout && o.TickInterval <= o.HeartbeatInterval {
		o.TickInterval = min(o.TickInterval, max(time.Millisecond, o.ElectionTimeout/8))
	}
	o.BootstrapWait = cmp.Or(o.BootstrapWait, defaultBootstrapWait)
	o.LeaderTimeout = cmp.Or(o.LeaderTimeout, o.ElectionTimeout)
	o.QuietAfter = cmp.Or(o.QuietAfter, max(10*time.Second, o.HeartbeatInterval))
	o.ImageBytesPerSecond = cmp.Or(o.ImageBytesPerSecond, 64<<20)
	o.ScrubBytesPerSecond = cmp.Or(o.ScrubBytesPerSecond, 1<<20)
	o.KeepDropped = cmp.Or(o.KeepDropped, defaultKeepDropped)
	o.ScrubInterval = cmp.Or(o.ScrubInterval, 24*time.Hour)
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	o.Seeds = slices.Clone(o.Seeds)
	if len(o.Seeds) > 0 && !slices.ContainsFunc(o.Peers, func(p Peer) bool { return p.ID == o.ID }) {
		o.Join, o.Peers = true, nil
	}
	if o.Peers = slices.Clone(o.Peers); len(o.Peers) == 0 {
		o.Peers = []Peer{{ID: o.ID, Address: o.Listen}}
	}
	if o.Listen == "" {
		for _, p := range o.Peers {
			if p.ID == o.ID {
				o.Listen = p.Address
			}
		}
	}
}

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none. Zero values are valid, except that Dir is required.
func (o Options) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	o.setDefaults()
	if o.Dir == "" {
		fault("Options.Dir is required")
	}
	if len(o.ID) > datadir.MaxNodeIDBytes {
		fault("Options.ID has %d bytes, at most %d are possible", len(o.ID), datadir.MaxNodeIDBytes)
	}
	switch {
	case !o.Join, o.Listen != "", o.Transport != nil:
	case len(o.Seeds) > 0: // setDefaults may have set Join.
		fault("Options.Seeds needs Options.Listen, where the cluster reaches this node; " +
			"Options.Listen takes host:port, and so does Options.Seeds")
	default:
		fault("Options.Join needs Options.Listen, where the cluster reaches this node")
	}
	if _, err := identity.Parse(o.ClusterID); err != nil {
		fault("Options.ClusterID: %w", err)
	}
	if o.KeepDropped < 0 {
		fault("Options.KeepDropped is %s, expected 0 or more", o.KeepDropped)
	}
	o.validateJoin(fault)
	o.validateRejoin(fault)
	if o.Voters < 0 || o.Voters > catalog.MaxVoters {
		fault("Options.Voters is %d, expected 0 to %d", o.Voters, catalog.MaxVoters)
	}
	if err := catalog.CheckZone(o.Zone); err != nil {
		fault("Options.Zone: %w", err)
	}
	if o.Owners < 1 || o.Owners > 64 {
		fault("Options.Owners is %d, expected 1 to 64", o.Owners)
	}
	if o.TickInterval < time.Millisecond || o.TickInterval > o.HeartbeatInterval {
		fault("Options.TickInterval is %s, expected 1ms to HeartbeatInterval (%s)", o.TickInterval, o.HeartbeatInterval)
	}
	if o.HeartbeatInterval*3 > o.ElectionTimeout {
		fault("Options.HeartbeatInterval is %s, expected at most a third of ElectionTimeout (%s)",
			o.HeartbeatInterval, o.ElectionTimeout)
	}
	if o.LeaderTimeout < o.ElectionTimeout {
		fault("Options.LeaderTimeout is %s, expected at least ElectionTimeout (%s)", o.LeaderTimeout, o.ElectionTimeout)
	}
	if o.CommitTimeout != 0 && o.CommitTimeout < o.ElectionTimeout {
		fault("Options.CommitTimeout is %s, expected at least ElectionTimeout (%s)", o.CommitTimeout, o.ElectionTimeout)
	}
	if o.QuietAfter > 0 && o.QuietAfter < o.HeartbeatInterval {
		fault("Options.QuietAfter is %s, expected at least HeartbeatInterval (%s), or a negative time for never",
			o.QuietAfter, o.HeartbeatInterval)
	}
	if o.ImageBytesPerSecond < minSnapshotRate {
		fault("Options.ImageBytesPerSecond is %d, expected at least 65536", o.ImageBytesPerSecond)
	}
	if o.ScrubInterval < o.TickInterval {
		fault("Options.ScrubInterval is %s, expected at least TickInterval (%s)", o.ScrubInterval, o.TickInterval)
	}
	seen := map[NodeID]bool{}
	for _, p := range o.Peers {
		switch {
		case p.ID == "" || len(p.ID) > datadir.MaxNodeIDBytes:
			fault("Options.Peers has the id %q, expected 1 to %d bytes", p.ID, datadir.MaxNodeIDBytes)
		case seen[p.ID]:
			fault("Options.Peers names %s twice", p.ID)
		case p.Address == "" && len(o.Peers) > 1:
			fault("Options.Peers has no address for %s", p.ID)
		}
		seen[p.ID] = true
	}
	if !seen[o.ID] {
		fault("Options.Peers does not name this node, %s", o.ID)
	}
	if err := o.TLS.CheckFiles(); err != nil {
		fault("Options.TLS: %w", err)
	}
	return errors.Join(faults...)
}

func (o *GroupOptions) setDefaults() {
	if o.SegmentSize == 0 {
		o.SegmentSize = 64 << 20
		if o.Factory != nil {
			o.SegmentSize = 16 << 20
		}
	}
	if o.ImageEveryBytes == 0 {
		o.ImageEveryBytes, o.defaultImageEveryBytes = defaultSnapshotInterval, true
	}
	o.ImageEveryEntries = cmp.Or(o.ImageEveryEntries, math.MaxUint64)
	if o.KeepImages == 0 {
		o.KeepImages, o.defaultKeepImages = 2, true
	}
	if o.KeepBytes == 0 && o.Factory != nil {
		o.KeepBytes, o.defaultKeepBytes = defaultKeptLog, true
	}
	o.AppendBytes = cmp.Or(o.AppendBytes, maxAppendBytes)
	o.InflightBytes = cmp.Or(o.InflightBytes, maxInflightBytes)
	o.QueueBytes = cmp.Or(o.QueueBytes, 16<<20)
	o.UnappliedBytes = cmp.Or(o.UnappliedBytes, 64<<20)
	o.UnsyncedBytes = cmp.Or(o.UnsyncedBytes, 64<<20)
}

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none.
func (o GroupOptions) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	o.setDefaults()
	if o.ID == 0 {
		fault("GroupOptions.ID is 0, expected at least 1")
	}
	if o.ID == catalog.GroupID {
		fault("GroupOptions.ID is %d, which is reserved for the cluster's catalog", uint64(o.ID))
	}
	if o.Name == "" || len(o.Name) > datadir.MaxNameBytes {
		fault("GroupOptions.Name has %d bytes, expected 1 to %d", len(o.Name), datadir.MaxNameBytes)
	}
	if s := o.SegmentSize; s < 1<<16 || s > 1<<40 || s&(s-1) != 0 {
		fault("GroupOptions.SegmentSize is %d, expected a power of two from 64 KiB to 1 TiB", s)
	}
	if s := o.TrimAnyHourFrom; !(s >= 0 && s <= 1) {
		fault("GroupOptions.TrimAnyHourFrom is %g, expected a share from 0 to 1", s)
	}
	if s := o.TrimAnyAgeFrom; !(s >= 0 && s <= 1) {
		fault("GroupOptions.TrimAnyAgeFrom is %g, expected a share from 0 to 1", s)
	}
	if o.Factory != nil && (o.TrimHours != [24]bool{} || o.watchesDisk()) {
		fault("GroupOptions.TrimHours, TrimAnyHourFrom and TrimAnyAgeFrom are for groups without a machine: " +
			"in other groups, snapshots decide how much log is kept")
	}
	if o.Lease < 0 {
		fault("GroupOptions.Lease is %s, expected 0 or more", o.Lease)
	}
	if o.AppendBytes > maxAppendBytes {
		fault("GroupOptions.AppendBytes is %d, expected at most %d", o.AppendBytes, uint64(maxAppendBytes))
	}
	if o.InflightBytes > maxInflightBytes {
		fault("GroupOptions.InflightBytes is %d, expected at most %d", o.InflightBytes, uint64(maxInflightBytes))
	}
	if o.TailBytes < 0 {
		fault("GroupOptions.TailBytes is %d, expected 0 or more", o.TailBytes)
	}
	if o.KeepImages < 1 {
		fault("GroupOptions.KeepImages is %d, expected at least 1", o.KeepImages)
	}
	return errors.Join(faults...)
}

// members returns the bootstrap configuration, in which every initial member votes.
func (o *Options) members() raft.Configuration {
	var c raft.Configuration
	for _, p := range o.Peers {
		c.Members = append(c.Members, raft.Member{ID: p.ID, Address: p.Address, Voter: true})
	}
	slices.SortFunc(c.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	return c
}
