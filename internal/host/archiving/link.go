package archiving

import (
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
	"github.com/ledgerkv/ledgerkv/internal/host/memory"
	"github.com/ledgerkv/ledgerkv/internal/host/restorer"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Host is what a Link needs from the parts above it.
type Host interface {
	// Keep returns how long backups are currently retained, or 0 for no limit.
	Keep() time.Duration
	// StartOver replaces the node by an empty one. It does not block.
	StartOver(reason string)
	// ReachableDB returns a handle for a store, or nil if this node can't reach it.
	ReachableDB(name string) model.DB
}

// Link is a host's connection to its archive. Set all exported fields. Only NewLoader may be called concurrently.
type Link struct {
	// Archive is kv.ArchiveOptions. Without a Storage, the host has no archive.
	Archive archiver.Options
	// Settings are the node's options, and Cluster is the cluster's name.
	Settings *node.Options
	Cluster  string
	// OnDisk is set if the engine is Pebble.
	OnDisk bool
	Log    *slog.Logger
	// State receives the progress and the problems, for metrics and health checks.
	State  *monitor.Archive
	Life   *lifetime.Lifetime
	Groups *hosted.List
	Memory *memory.Account
	Host   Host

	inquiry *archiver.Inquiry // nil without RestoreIfEmpty
}

// NewArchiver returns the job of continuous archiving, which has yet to be started.
func (l *Link) NewArchiver(n *instance.Node) *archiver.Archiver {
	host := archiver.Host{
		Node: n, Settings: l.Settings, Cluster: l.Cluster, Log: l.Log, State: l.State,
		Closing: l.Life.NodeClosing(), Go: l.Life.GoWithNode, Groups: l.Groups.Exported, Declares: l.Groups.Declares,
		Keep:    l.Host.Keep,
		Inquiry: l.inquiry, StartOver: l.Host.StartOver,
	}
	if l.Archive.Storage != nil {
		n.Witness.ExpectArchive()
	}
	a := archiver.New(host, l.Archive)
	a.CheckIn()
	return a
}

// NewLoader returns what loads single groups from the archive into a running node.
func (l *Link) NewLoader(n *instance.Node) *restorer.Loader {
	return &restorer.Loader{
		Node: n, Archive: l.Archive, Cluster: l.Cluster, OnDisk: l.OnDisk,
		Log: l.Log, Problem: l.State.LoadProblem.Store, Finished: make(chan struct{}, 1),
		Store: l.Host.ReachableDB, Describe: l.describeReplica,
	}
}
