package kv

import (
	"errors"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Collector returns the host's metrics (docs/reference/metrics.md), for the program's own Prometheus
// registry. To add several hosts to one registry, label each host's collector with
// prometheus.WrapRegistererWith. A scrape waits at most a second for replicas to report their
// status.
func (h *Host) Collector() prometheus.Collector {
	h.monitor.Expose()
	return h.monitor
}

// Handler serves /healthz, /livez, /readyz and /metrics, for the program's own HTTP server. These
// paths work as soon as NewHost has returned, and don't authenticate the caller. /metrics includes
// Go runtime and process metrics.
func (h *Host) Handler() http.Handler { return h.monitor.Handler() }

// Ready returns nil if the node can serve all its groups, and otherwise an error that lists the
// problems, one per line. It runs the checks of the /readyz probe, and does not block. Ready also
// returns an error while the node is starting, stopping or drained ([Host.Drain]).
func (h *Host) Ready() error { return h.problems(monitor.Unready) }

// Readable is like [Host.Ready], but needs no leader. It returns nil if [Local] reads work, and the node is not
// stopping, drained, fenced or removed. A store that is only just moving to the node does not fail it. The probe
// /readyz?exclude=linearizable_read runs the same checks.
//
// A new node is readable before it votes. So let a rollout wait for Ready once, and use Readable from then on.
func (h *Host) Readable() error { return errorOf(h.monitor.Unreadable()) }

// Healthy is like [Host.Ready], but reports only the serious problems that fail the /healthz probe.
// It returns an error if the node's event loops have stalled, or if the data directory was cloned
// or lost. It also returns an error if a replica has stopped, could not be opened or has lost its
// state machine's data, and while the archive refuses the cluster's backups. That last problem leaves the node ready.
func (h *Host) Healthy() error { return h.problems(monitor.Unhealthy) }

// Problem is something about a cluster that needs an operator's attention; see [model.Problem].
type Problem = model.Problem

// Problems returns what this node finds wrong with itself and its cluster, the most severe problem first, or nil.
// It needs no leader, and does not block. The list is of this moment, so it also has brief conditions such as an
// election. Problems inside another node, such as its full disk, are in that node's list.
func (h *Host) Problems() []Problem {
	_, problems := h.monitor.Diagnose()
	return problems
}

func (h *Host) problems(level monitor.Level) error { return errorOf(h.monitor.Problems(level)) }

func errorOf(lines []string) error {
	if lines != nil {
		return errors.New(strings.Join(lines, "\n"))
	}
	return nil
}

// startMonitor creates the host's monitor and adds its hooks to the user's.
func (h *Host) startMonitor() {
	n := &h.opts.Node
	opts := monitor.Options{
		ID: n.ID, Cluster: n.Cluster, Peer: h.opts.peerAddress(), Dir: n.Dir, FS: n.FS, TLS: n.TLS, Logger: h.log,
		Memory: h.memory.Report, Voters: n.Voters,
	}
	for _, g := range h.opts.Groups {
		opts.Groups = append(opts.Groups, monitor.Group{ID: g.ID, Name: g.Name})
	}
	h.monitor = monitor.New(opts)
	h.userHooks = n.Hooks
	n.Hooks = h.monitor.Hooks(n.Hooks)
	h.monitor.Start()
}
