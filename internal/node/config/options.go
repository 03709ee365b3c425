package config

import (
	"cmp"
	"context"
	"log/slog"
	"runtime"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Options configure a node.
type Options struct {
	Settings
	// MayBootstrap, if set, returns nil if the node may form a new cluster, and otherwise why it has to wait.
	// A kv.Host sets it to check its archive. An empty node calls it every few seconds, and can join a running
	// cluster whatever it returns. Open waits for the first call, whose ctx ends after a second.
	MayBootstrap func(ctx context.Context) error
	// Manual makes the node start no goroutines for its loops. The simulator then turns each loop itself.
	Manual bool
}

// Settings are the options that users set. The public node.Options documents them. It has the same fields in the
// same order, so that one converts to the other and the compiler keeps them alike.
type Settings struct {
	Dir                 string
	ID                  raft.NodeID
	Cluster             string
	ClusterID           string
	Peers               []model.Peer
	Join                bool
	Seeds               []string
	BootstrapWait       time.Duration
	Voters              int
	Zone                string
	RestartsInPlace     bool
	Replace             raft.NodeID
	Rejoin              bool
	Restore             func(ctx context.Context, load func(model.RestoreOptions) error) error
	AllowJoin           bool
	Listen              string
	Client              string
	TLS                 *secure.Identity
	Insecure            bool
	Transport           transport.Transport
	FS                  vfs.FS
	Clock               model.Clock
	Seed                uint64
	Owners              int
	TickInterval        time.Duration
	ElectionTimeout     time.Duration
	HeartbeatInterval   time.Duration
	LeaderTimeout       time.Duration
	CommitTimeout       time.Duration
	QuietAfter          time.Duration
	ImageBytesPerSecond int64
	ScrubBytesPerSecond int64
	ScrubInterval       time.Duration
	KeepDropped         time.Duration
	Format              uint32
	Logger              *slog.Logger
	Hooks               model.Hooks
}

// DefaultKeepDropped is the default of Options.KeepDropped.
const DefaultKeepDropped = time.Hour

// defaultBootstrapWait outlasts a DNS cache of 30 s, and leaves time for an election and a few calls.
const defaultBootstrapWait = 35 * time.Second

// MinSnapshotRate is the lowest Options.ImageBytesPerSecond.
const MinSnapshotRate = 1 << 16

// SetName chooses the name of a node that has Voters and no ID. Open stores the name in the node file.
func (o *Options) SetName() {
	if o.ID != "" || o.Voters == 0 || len(o.Peers) > 0 || o.Dir == "" {
		return
	}
	o.ID = datadir.NodeName(cmp.Or(o.FS, fs.OS), o.Dir, o.randomForName())
}

// SetDefaults replaces zero values with the defaults.
func (o *Options) SetDefaults() {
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
	o.KeepDropped = cmp.Or(o.KeepDropped, DefaultKeepDropped)
	o.ScrubInterval = cmp.Or(o.ScrubInterval, 24*time.Hour)
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	o.Seeds = slices.Clone(o.Seeds)
	if len(o.Seeds) > 0 && !slices.ContainsFunc(o.Peers, func(p model.Peer) bool { return p.ID == o.ID }) {
		o.Join = true
		o.Peers = nil
	}
	o.Peers = slices.Clone(o.Peers)
	if len(o.Peers) == 0 {
		o.Peers = []model.Peer{{ID: o.ID, Address: o.Listen}}
	}
	if o.Listen == "" {
		for _, p := range o.Peers {
			if p.ID == o.ID {
				o.Listen = p.Address
			}
		}
	}
}

// Members returns the bootstrap configuration, in which every initial member votes.
func (o *Options) Members() raft.Configuration {
	var c raft.Configuration
	for _, p := range o.Peers {
		c.Members = append(c.Members, raft.Member{ID: p.ID, Address: p.Address, Voter: true})
	}
	slices.SortFunc(c.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	return c
}
