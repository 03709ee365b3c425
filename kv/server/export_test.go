package server

import (
	"context"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
)

// Opening returns opts for the server of a node n1 that is still being opened, as a Frontend's server is at first.
func Opening(opts Options) Options {
	opts.id = "n1"
	return opts
}

// HurryAdmin shortens the timeouts of the admin port. REQUIRES: it is not served yet.
func HurryAdmin(s *Server, d time.Duration) { s.adminTimeouts = adminTimeouts{d, d, d, d} }

// DialWith replaces how the cluster's page connects to the other nodes. Call it before the first view.
func DialWith(s *Server, dial func(context.Context, string) (net.Conn, error)) {
	opts := s.overviewOptions()
	opts.Dial = dial
	s.overview.Close()
	s.overview = overview.New(opts)
}

// AdminPatterns returns the patterns of all pages of the admin port.
func AdminPatterns(s *Server) []string { return slices.Sorted(maps.Keys(s.adminRoutes(nil))) }

// ArgsOf returns the zero arguments of a verb.
func ArgsOf(verb rpc.Verb) rpc.Message {
	if verbs[verb].args == nil {
		return &rpc.Empty{}
	}
	return verbs[verb].args()
}

// Translate is what the server makes of an error.
func Translate(s *Server, err error) *rpc.Error { return s.translate(err) }

// Overview returns what the cluster page shows.
func (s *Server) Overview(ctx context.Context) *overview.Cluster { return s.overview.Look(ctx) }

var TablesOf = (*Server).tables

const RoleStopped = roleStopped

func (s *Server) ServeAdmin(l net.Listener) error { return s.serveAdmin(l) }

// Unready and Unhealthy return the problems that /readyz and /healthz show.
func (s *Server) Unready() []string   { return s.monitor.Problems(monitor.Unready) }
func (s *Server) Unhealthy() []string { return s.monitor.Problems(monitor.Unhealthy) }
