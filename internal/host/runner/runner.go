package runner

import (
	"log/slog"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/host/archiving"
	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
	"github.com/ledgerkv/ledgerkv/internal/host/memory"
	"github.com/ledgerkv/ledgerkv/internal/host/opener"
	"github.com/ledgerkv/ledgerkv/internal/host/ports"
	"github.com/ledgerkv/ledgerkv/internal/host/routing"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/node"
)

// Host is what a Runner needs from kv.Host.
type Host interface {
	opener.Host
	// PeerPortError returns the error for a peer port that could not be bound.
	PeerPortError(cause error) error
}

// Parts are what a Runner starts and stops.
type Parts struct {
	// Settings are the node's options.
	Settings *node.Options
	Engine   engines.Kind
	Log      *slog.Logger
	Life     *lifetime.Lifetime
	Groups   *hosted.List
	Memory   *memory.Account
	Ports    *ports.Set
	Router   *routing.Router
	Archive  *archiving.Link
	Monitor  *monitor.Monitor
	// Audit is nil without an audit log.
	Audit *observe.AuditLog
	Host  Host
}

// Runner runs a host's successive nodes. It is safe for concurrent use.
type Runner struct {
	Parts

	// opening is a lock that is held while a node is opened, replaced or closed. It guards factory and archiver.
	opening  chan struct{}
	factory  *engines.Factory
	archiver *archiver.Archiver // nil unless it was started
	// startingOver is set from a call of StartOver until the next node is open.
	startingOver atomic.Bool
}

// New returns a Runner that has yet to open its node. The caller must call Close, even if it never calls Open.
func New(parts Parts) *Runner { return &Runner{Parts: parts, opening: make(chan struct{}, 1)} }
