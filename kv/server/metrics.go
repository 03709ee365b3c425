package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ledgerkv/ledgerkv/internal/monitor"
	"github.com/ledgerkv/ledgerkv/node"
)

// Metrics counts the events of a node that a program opens itself, with node.Open. Open the node
// with Metrics.Hooks and pass the Metrics to New. A kv.Host and kv.Open need none.
type Metrics struct{ counters monitor.Counters }

// NewMetrics returns counters that are all zero.
func NewMetrics() *Metrics { return new(Metrics) }

// Hooks returns the hooks for node.Options.
func (m *Metrics) Hooks() node.Hooks { return m.counters.Hooks(node.Hooks{}) }

// newMonitor returns a running monitor for a server without a host.
func newMonitor(opts *Options) *monitor.Monitor {
	settings := monitor.Options{ID: opts.ID, Cluster: opts.Cluster, Version: opts.Version,
		Peer: opts.member(opts.ID).Peer, TLS: opts.TLS, Logger: opts.Logger, Counters: &opts.Metrics.counters}
	for _, g := range opts.Groups {
		settings.Groups = append(settings.Groups, monitor.Group{ID: g.ID, Name: g.Name})
	}
	m := monitor.New(settings)
	m.Start()
	return m
}

// Describe and Collect make a Server a prometheus.Collector of all ledgerkv_* metrics. To add
// several servers to one registry, label each with prometheus.WrapRegistererWith.
func (s *Server) Describe(out chan<- *prometheus.Desc) { s.monitor.Describe(out) }

// Collect implements prometheus.Collector. It waits at most a second for stalled replicas.
func (s *Server) Collect(out chan<- prometheus.Metric) { s.monitor.Collect(out) }

// Unready returns the reasons why the node should get no requests at the moment, or nil.
func (s *Server) Unready() []string { return s.monitor.Problems(monitor.Unready) }

// Unhealthy returns the problems that don't pass by themselves, or nil: stalled loops, and replicas
// that have stopped, could not be opened or have lost their state.
func (s *Server) Unhealthy() []string { return s.monitor.Problems(monitor.Unhealthy) }

// NeedsRestart returns the problems that a restart may fix, or nil: stalled loops and stopped
// replicas. A damaged log is not one of them, as the node's other groups continue without it.
func (s *Server) NeedsRestart() []string { return s.monitor.Problems(monitor.NeedsRestart) }
