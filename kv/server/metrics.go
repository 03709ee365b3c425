package server

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/node"
)

// Metrics holds the event counters of a node that you open directly with [node.Open]. Set
// node.Options.Hooks to the result of Metrics.Hooks, and pass the Metrics to New in
// Options.Metrics. A node that a kv.Host or kv.Open has opened needs no Metrics.
type Metrics struct{ counters monitor.Counters }

// NewMetrics returns counters that are all zero.
func NewMetrics() *Metrics { return new(Metrics) }

// Hooks returns the callbacks that update the counters. Assign them to [node.Options.Hooks].
func (m *Metrics) Hooks() node.Hooks { return m.counters.Hooks(node.Hooks{}) }

// startMonitor adopts the monitor of the host that runs the groups. Without a host it starts one.
func (s *Server) startMonitor() {
	opts, host := &s.opts, s.opts.host
	for _, g := range opts.Groups {
		if host == nil && g.Store != nil {
			host = g.Store.Host()
		}
	}
	if host != nil {
		s.monitor = host.Collector().(*monitor.Monitor)
		if !slices.ContainsFunc(opts.Groups, func(g Group) bool { return !s.monitor.Has(g.Name) }) {
			return
		}
	}
	settings := monitor.Options{ID: opts.id, Cluster: opts.Cluster, Peer: opts.member(opts.id).Peer,
		Dir: opts.Dir, TLS: opts.TLS, Logger: opts.Logger, Counters: &opts.Metrics.counters}
	if host != nil { // the program has opened further groups on the host's node
		settings.Counters = s.monitor.Counters
	}
	for _, g := range opts.Groups {
		settings.Groups = append(settings.Groups, monitor.Group{ID: g.ID, Name: g.Name})
	}
	s.monitor, s.ownsMonitor = monitor.New(settings), true
	s.monitor.Start()
	s.monitor.Expose()
}

// Describe and Collect make a Server a prometheus.Collector of the node's ledgerkv_* metrics. To
// add several servers to one registry, give each server distinct labels with
// prometheus.WrapRegistererWith.
func (s *Server) Describe(out chan<- *prometheus.Desc) { s.monitor.Describe(out) }

// Collect implements prometheus.Collector. It waits at most a second for the replicas to report
// their status.
func (s *Server) Collect(out chan<- prometheus.Metric) { s.monitor.Collect(out) }
