package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// The vocabulary of the core, so that users of node need not import raft.
type (
	Index    = raft.Index
	Term     = raft.Term
	Position = raft.Position
	NodeID   = raft.NodeID
	GroupID  = raft.GroupID
	Role     = raft.Role
	// Monotonic is a reading of a Clock, in nanoseconds.
	Monotonic = raft.Monotonic
	// MemberChange is one requested change of a group's membership (Group.ChangeMembers);
	// raft.ChangeKind lists the kinds.
	MemberChange = raft.MemberChange
	// Configuration is a group's membership, ConfigurationEntry with the entry that carries it, which
	// EntryID names.
	Configuration      = raft.Configuration
	ConfigurationEntry = raft.ConfigurationEntry
	Member             = raft.Member
	EntryID            = raft.EntryID
)

// The kinds of changes; see raft.ChangeKind.
const (
	AddLearner    = raft.AddLearner
	AddVoter      = raft.AddVoter
	RemoveMember  = raft.RemoveMember
	PromoteMember = raft.PromoteMember
	DemoteMember  = raft.DemoteMember
	SetAddress    = raft.SetAddress
	SetPriority   = raft.SetPriority
)

// Peer is an initial member of the cluster.
type Peer struct {
	ID NodeID
	// Address is where its peers reach it, host:port.
	Address string
}

// Options are a node's settings. Zero values mean the defaults.
type Options struct {
	// Dir is the node's directory; it is made if need be. Required.
	Dir string
	// ID names the node in its cluster, 1 to 64 bytes. Default "n1".
	ID NodeID
	// Cluster names the cluster; nodes of different clusters refuse each other. Default "ledgerkv".
	Cluster string
	// Peers are the initial members, this node among them. Empty: the node is alone and opens no port.
	Peers []Peer
	// Join: this directory, if it is new, is for a node that will be added to a running cluster
	// (Invite, ChangeMembers). It takes no part in any group until then. Peers need not name other
	// nodes; addresses given there are tried, too, once the node is a member. On an existing directory
	// it has no effect.
	Join bool
	// Seeds are the peer addresses of some members, at most 64. A new node that Peers does not name
	// asks them to add it to every group and promote it; see Node.StartJoin. So does one with Join. A
	// node that has joined once, or is an initial member, never asks.
	Seeds []string
	// Replace names a lost member that leaves each group when this node, joining through Seeds, gets
	// its vote there. Joining waits until no member has been in contact with it for ten
	// ElectionTimeouts.
	Replace NodeID
	// AllowJoin lets any node that can reach the peer port, with a node's certificate if TLS is set,
	// join through Seeds. Set it on every member. Without it, only nodes whose certificate permits it
	// can join (secure.Authority.JoiningNode).
	AllowJoin bool
	// Listen is the address for peers, host:port. Default: this node's address in Peers. The node
	// tells its peers the more widely reachable of the two. So a node behind a proxy or NAT listens on
	// 0.0.0.0 or a loopback address, and Peers has its outer address.
	Listen string
	// Client is where clients reach this node, host:port, at most 255 bytes. The node only tells its
	// peers (Node.ClientOf). May be empty.
	Client string
	// TLS secures the connections between nodes; nil: they are open to whoever reaches the port.
	TLS *secure.Identity
	// Transport connects the node to its peers. Default: TCP on Listen, or nothing when the node is
	// alone.
	Transport transport.Transport
	// FS is the file system. Default: the operating system's.
	FS vfs.FS
	// Clock gives the time. Default: the system's, which on Linux, macOS and Windows goes on while the
	// computer is suspended.
	Clock Clock
	// Seed feeds the random sources (election timeouts). Default: random.
	Seed uint64
	// Owners is the number of owner loops, 1 to 64. Default: the number of processors.
	Owners int
	// TickInterval is the resolution of all timing. Default 10 ms.
	TickInterval time.Duration
	// ElectionTimeout and HeartbeatInterval are the core's. Defaults 500 ms and 75 ms.
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	// CommitTimeout is how long a leader that has something to commit, and commits nothing, stays
	// leader. Raise it where a majority needs longer to take and flush 1 MiB, over a slow line say. At
	// least ElectionTimeout. Default 1 s, or twice the ElectionTimeout if that is more.
	CommitTimeout time.Duration
	// QuietAfter is how long a group has to be idle before it goes quiet: it sends no heartbeats until
	// something happens, and the nodes watch each other instead. At least HeartbeatInterval, the same
	// on every node. Default 10 s; negative: never.
	QuietAfter time.Duration
	// ImageBytesPerSecond bounds what this node sends of snapshots, over all peers. Default 64 MiB/s.
	ImageBytesPerSecond int64
	// ScrubBytesPerSecond is how fast the files on which a restart depends are read again to find
	// damage, over all groups. Default 1 MiB/s; negative: never. Rounded up to a byte a tick.
	ScrubBytesPerSecond int64
	// ScrubInterval is the least time from the beginning of one pass over a group to that of the next.
	// Default 24 h; the first begins when the group is opened.
	ScrubInterval time.Duration
	// Format is the highest entry format that this node claims to know. It tells its peers, and
	// refuses a group's log in which a higher one is in force. Default HighestFormat. Only tests set
	// it, to act as an older or newer program.
	Format uint32
	// Manual: no goroutine is started. A harness calls Loops' turns and Tick itself.
	Manual bool
	// Logger receives what an operator should know. Default: slog.Default(). No loop waits for it:
	// lines are queued, and a goroutine hands them to its handler, in order. While the handler blocks,
	// lines past 4 MiB are dropped, errors last, and their number is logged. Open, OpenGroup and Close
	// return when everything is written, or after two seconds; a process that ends without Close may
	// lose the last lines. Under Manual the handler is called at once.
	Logger *slog.Logger
	// Hooks observe.
	Hooks Hooks
}

// Hooks observe a node; they never decide. Each is called where the event happens, from a loop
// unless it says otherwise, and must not block: one that does not return is named by
// Node.LoopStates and in the log.
type Hooks struct {
	// RoleChanged: a replica's role, term, leader or readiness changed. Owner or applier loop; when
	// the replica has stopped, as for Failed.
	RoleChanged func(group GroupID, name string, s RoleState)
	// Failed: a replica has stopped. Any loop, or the goroutine of the user whose read found the
	// machine broken.
	Failed func(group GroupID, name string, err error)
	// Damaged: the scrubber or a read of the log has found damage in a file on which the replica
	// depends; err names the file. Each pass of the scrubber reports it again. Scrubber loop.
	Damaged func(group GroupID, name string, err error)
	// Flushed: n batches of a group were made durable by one flush that took d. Any goroutine, for
	// several groups at a time.
	Flushed func(group GroupID, n int, d time.Duration)
	// Connected: a link of this node to a peer came up; there are several for each peer. Disconnected:
	// one broke, in either direction. The transport's goroutines.
	Connected    func(peer NodeID)
	Disconnected func(peer NodeID, err error)
	// Refused: this node and one that has called it, or was called, did not accept each other, for the
	// reason given. peer is who the other side is or claims to be, maybe empty. It may come often, as
	// refused nodes try again. The transport's goroutines.
	Refused func(peer NodeID, reason string)
	// Dropped: n messages to or from a peer were dropped, because there was no connection, it broke,
	// or a queue was full. Link loops, and the transport's goroutines.
	Dropped func(peer NodeID, n int)
	// Image: a snapshot of the state at an index was made, sent or installed. In a log-only group only
	// a base is sent and installed. Snapshots and owner loops.
	Image func(group GroupID, event SnapshotEvent, index Index)
	// Opening: OpenGroup has begun to open a group, or has made progress. The goroutine that opens the
	// group.
	Opening func(group GroupID, name string, o Opening)
}

// Opening is how far OpenGroup is with a group.
type Opening struct {
	// Step is what it does at the moment, as "reading the log"; empty at the beginning.
	Step string
	// Done and Total are bytes of this step, 0 where they are not known.
	Done, Total uint64
}

// Clock is where a node takes the time from.
type Clock interface {
	// Monotonic never goes back. It goes on while the computer is suspended; otherwise a leader would
	// trust an old lease after a suspend.
	Monotonic() Monotonic
	// Wall is the time of day in nanoseconds since the Unix epoch; it may jump.
	Wall() int64
}

// GroupOptions are a group's settings. Zero values mean the defaults.
type GroupOptions struct {
	// ID and Name name the group within the cluster; both are required and the same on every node.
	// Nodes that have opened different groups under one ID ignore each other in it, and log that.
	ID   GroupID
	Name string
	// Factory opens the group's machine. nil: a log-only group.
	Factory statemachine.Factory
	// SegmentSize is S in docs/format.md, in bytes: a power of two from 64 KiB on, the same on every
	// node, fixed when the group is made. Default 64 MiB for a log-only group, 16 MiB for one with a
	// machine.
	SegmentSize uint64
	// ImageEveryBytes: a snapshot is made when the log has grown by this much since the last one, and
	// at least by the size of that one. So what is written for snapshots is about as much as the log,
	// and at most twice as much while the state grows, however large it is. Default 256 MiB. Only with
	// a machine.
	ImageEveryBytes uint64
	// ImageEveryEntries: a snapshot is also made when the log has grown by so many entries since the
	// last one, whatever its size. Default: no such bound. Only with a machine.
	ImageEveryEntries uint64
	// KeepImages is how many snapshots are kept on disk. Default 2.
	KeepImages int
	// KeepBytes is how much of the log is kept. With a machine it is counted back from the newest
	// snapshot, so that a peer needs no snapshot after a short absence; default 64 MiB. In a log-only
	// group it is counted back from the log's end; with KeepBytes 0 and KeepFor 0 everything is kept.
	KeepBytes uint64
	// KeepFor: entries younger than this are kept. Age is measured by the monotonic clock, so time in
	// which the node did not run does not count. Log-only. 0: age does not count.
	KeepFor time.Duration
	// TrimHours are the hours of the day, in the node's local time, in which entries are removed that
	// are older than KeepFor; TrimHours[4] is from 4:00 to 4:59. None: any hour. Log-only.
	TrimHours [24]bool
	// TrimAnyHourFrom and TrimAnyAgeFrom are shares of the disk, from 0 to 1. While the leader's disk
	// is fuller than TrimAnyHourFrom, TrimHours do not count. While it is fuller than TrimAnyAgeFrom,
	// the oldest segments go, whatever KeepBytes, KeepFor and TrimHours say, and whoever takes the
	// space; the last segment stays. A follower whose disk is full removes what its leader has
	// removed, and no more. 0: never. Log-only.
	TrimAnyHourFrom, TrimAnyAgeFrom float64
	// QueueBytes bounds the proposals that wait for the owner; past it they get ErrBusy. Default 16
	// MiB.
	QueueBytes int
	// TailBytes is how much of the log that is durable already stays in memory for readers and
	// followers. Default 4 MiB.
	TailBytes int
	// AppendBytes is about how much of the log one message to a follower names, in bytes. Default 1
	// MiB, which is the most.
	AppendBytes uint64
	// InflightBytes bounds what is on its way to one follower and not acknowledged. Default 16 MiB,
	// which is the most.
	InflightBytes uint64
	// UnappliedBytes bounds how far applying may fall behind committing; past it no proposal is taken.
	// Default 64 MiB.
	UnappliedBytes uint64
	// UnsyncedBytes bounds what is appended and not yet flushed. Default 64 MiB.
	UnsyncedBytes uint64
	// Lease, when not 0, makes followers promise with each heartbeat to vote for nobody else for this
	// long, so that the leader can serve linearizable reads without a heartbeat round
	// (Group.LeaseRead). It must be the same on every node. At most ElectionTimeout; nine tenths of it
	// must be more than HeartbeatInterval, as clocks may drift. In exchange a restarted node votes for
	// nobody for this long, and a broken connection to the leader no longer starts an election early.
	// Default 0: off.
	Lease time.Duration
	// NewestFormat starts the group of a new cluster at the newest entry format that all initial
	// members know, instead of format 1. A group that is added to an existing cluster starts at the
	// highest format that its other groups have. It has no effect on a group that has entries.
	NewestFormat bool
}

// setDefaults fills zero values in.
func (o *Options) setDefaults() {
	o.ID = cmp.Or(o.ID, "n1")
	o.Cluster = cmp.Or(o.Cluster, "ledgerkv")
	o.FS = cmp.Or(o.FS, fs.OS)
	if o.Clock == nil {
		o.Clock = systemClock{}
	}
	o.Owners = cmp.Or(o.Owners, min(runtime.GOMAXPROCS(0), 64))
	o.Format = cmp.Or(o.Format, HighestFormat)
	o.TickInterval = cmp.Or(o.TickInterval, 10*time.Millisecond)
	o.ElectionTimeout = cmp.Or(o.ElectionTimeout, 500*time.Millisecond)
	o.HeartbeatInterval = cmp.Or(o.HeartbeatInterval, 75*time.Millisecond)
	o.CommitTimeout = cmp.Or(o.CommitTimeout, max(raft.DefaultCommitTimeout, 2*o.ElectionTimeout))
	o.QuietAfter = cmp.Or(o.QuietAfter, max(10*time.Second, o.HeartbeatInterval))
	o.ImageBytesPerSecond = cmp.Or(o.ImageBytesPerSecond, 64<<20)
	o.ScrubBytesPerSecond = cmp.Or(o.ScrubBytesPerSecond, 1<<20)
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

// Validate reports every fault at once. Zero values are valid.
func (o Options) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	o.setDefaults()
	if o.Dir == "" {
		fault("Options.Dir is required")
	}
	if len(o.ID) > maxNodeIDBytes {
		fault("Options.ID has %d bytes, at most %d are possible", len(o.ID), maxNodeIDBytes)
	}
	if o.Join && o.Listen == "" && o.Transport == nil {
		fault("Options.Join needs Options.Listen, where the cluster reaches this node; so does Options.Seeds")
	}
	o.validateJoin(fault)
	if o.Owners < 1 || o.Owners > 64 {
		fault("Options.Owners is %d, expected 1 to 64", o.Owners)
	}
	if o.TickInterval < time.Millisecond || o.TickInterval > o.HeartbeatInterval {
		fault("Options.TickInterval is %s, expected 1ms to HeartbeatInterval (%s)", o.TickInterval, o.HeartbeatInterval)
	}
	if o.HeartbeatInterval*3 > o.ElectionTimeout {
		fault("Options.HeartbeatInterval is %s, expected at most a third of ElectionTimeout (%s)", o.HeartbeatInterval, o.ElectionTimeout)
	}
	if o.CommitTimeout < o.ElectionTimeout {
		fault("Options.CommitTimeout is %s, expected at least ElectionTimeout (%s)", o.CommitTimeout, o.ElectionTimeout)
	}
	if o.QuietAfter > 0 && o.QuietAfter < o.HeartbeatInterval {
		fault("Options.QuietAfter is %s, expected at least HeartbeatInterval (%s), or a negative time for never", o.QuietAfter, o.HeartbeatInterval)
	}
	if o.ImageBytesPerSecond < 1<<16 {
		fault("Options.ImageBytesPerSecond is %d, expected at least 65536", o.ImageBytesPerSecond)
	}
	if o.ScrubInterval < o.TickInterval {
		fault("Options.ScrubInterval is %s, expected at least TickInterval (%s)", o.ScrubInterval, o.TickInterval)
	}
	seen := map[NodeID]bool{}
	for _, p := range o.Peers {
		switch {
		case p.ID == "" || len(p.ID) > maxNodeIDBytes:
			fault("Options.Peers has the id %q, expected 1 to %d bytes", p.ID, maxNodeIDBytes)
		case seen[p.ID]:
			fault("Options.Peers names %s twice", p.ID)
		case p.Address == "" && len(o.Peers) > 1:
			fault("Options.Peers gives no address for %s", p.ID)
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
	o.ImageEveryBytes = cmp.Or(o.ImageEveryBytes, 256<<20)
	o.ImageEveryEntries = cmp.Or(o.ImageEveryEntries, math.MaxUint64)
	o.KeepImages = cmp.Or(o.KeepImages, 2)
	if o.KeepBytes == 0 && o.Factory != nil {
		o.KeepBytes = 64 << 20
	}
	o.AppendBytes = cmp.Or(o.AppendBytes, maxAppendBytes)
	o.InflightBytes = cmp.Or(o.InflightBytes, maxInflightBytes)
	o.QueueBytes = cmp.Or(o.QueueBytes, 16<<20)
	o.UnappliedBytes = cmp.Or(o.UnappliedBytes, 64<<20)
	o.UnsyncedBytes = cmp.Or(o.UnsyncedBytes, 64<<20)
}

// Validate reports every fault at once.
func (o GroupOptions) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	o.setDefaults()
	if o.ID == 0 {
		fault("GroupOptions.ID is 0, expected at least 1")
	}
	if o.Name == "" || len(o.Name) > maxNameBytes {
		fault("GroupOptions.Name has %d bytes, expected 1 to %d", len(o.Name), maxNameBytes)
	}
	if s := o.SegmentSize; s < 1<<16 || s&(s-1) != 0 {
		fault("GroupOptions.SegmentSize is %d, expected a power of two from 65536 on", s)
	}
	if s := o.TrimAnyHourFrom; !(s >= 0 && s <= 1) {
		fault("GroupOptions.TrimAnyHourFrom is %g, expected a share from 0 to 1", s)
	}
	if s := o.TrimAnyAgeFrom; !(s >= 0 && s <= 1) {
		fault("GroupOptions.TrimAnyAgeFrom is %g, expected a share from 0 to 1", s)
	}
	if o.Factory != nil && (o.TrimHours != [24]bool{} || o.watchesDisk()) {
		fault("GroupOptions.TrimHours, TrimAnyHourFrom and TrimAnyAgeFrom are for groups without a machine: snapshots decide what others keep")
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

// members is the bootstrap configuration: every initial member votes.
func (o *Options) members() raft.Configuration {
	var c raft.Configuration
	for _, p := range o.Peers {
		c.Members = append(c.Members, raft.Member{ID: p.ID, Address: p.Address, Voter: true})
	}
	slices.SortFunc(c.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	return c
}
