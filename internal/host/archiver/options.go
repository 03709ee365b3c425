package archiver

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// MinInterval is the lowest valid value of Options.Interval.
const MinInterval = 100 * time.Millisecond

// Options are kv.ArchiveOptions, which documents and validates them. The two types convert to each other.
type Options struct {
	Storage        archive.Storage
	Encrypt        func(plain []byte) ([]byte, error)
	KeyID          string
	Interval       time.Duration
	SnapshotEvery  time.Duration
	Keep           time.Duration // not used, because it can be reloaded; see Host.Keep
	RestoreIfEmpty bool
	Decrypt        func(stored []byte) ([]byte, error)
}

// Host is what an Archiver needs of the kv.Host that runs it. All fields are required, and the functions must be
// safe for concurrent use.
type Host struct {
	Node *instance.Node
	// Settings are the node's options, and Cluster is the cluster's name.
	Settings *node.Options
	Cluster  string
	Log      *slog.Logger
	// State receives the progress and the problems, for metrics and health checks.
	State *monitor.Archive
	// Closing ends when the host begins to close.
	Closing context.Context
	// Go runs a job that the host cancels and waits for. It does nothing once Closing has ended.
	Go func(name string, job func(context.Context) error)
	// Groups returns the node's current groups, including those that are not open.
	Groups func() []export.Group
	// Declares reports whether the host's settings have a group.
	Declares func(node.GroupID) bool
	// Keep returns how long backups are currently retained, or 0 for no limit.
	Keep func() time.Duration
	// Inquiry and StartOver serve Options.RestoreIfEmpty. StartOver replaces the node by an empty one, and does not
	// block.
	Inquiry   *Inquiry
	StartOver func(reason string)
}

// source returns the node's groups as an archive.Source, which the caller must close.
func (h *Host) source() *export.Source {
	return &export.Source{Node: h.Node, Cluster: h.Cluster, Groups: h.Groups()}
}

// lists reports whether the node has a group, open or not.
func (h *Host) lists(name string) bool {
	return slices.ContainsFunc(h.Groups(), func(g export.Group) bool { return g.Name == name })
}
