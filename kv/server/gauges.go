package server

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/logqueue"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// families are the metrics of a server. Counters are there from the start: a rate sees no event
// that brings its counter with it.
var families = []family{
	series("ledgerkv_node_info", "Identity and version of this node; always 1.",
		source{[]string{"node", "cluster", "version"}, func(at *scrape, add adder) { add(1, string(at.opts.ID), at.opts.Cluster, at.opts.Version) }}),
	series("ledgerkv_node_start_time_seconds", "Start time of the node, in seconds since the Unix epoch.",
		ofNode(func(s *Server) float64 { return float64(s.opts.Metrics.start.UnixMilli()) / 1000 })),
	series("ledgerkv_loop_stalled_seconds",
		"How long an internal loop or hook has been stalled; 0 while it makes progress.",
		source{[]string{"loop"}, stalledLoops}),
	series("ledgerkv_log_lines_dropped_total", "Log lines dropped because the output was too slow or failed.",
		ofNode(func(*Server) float64 { return float64(logqueue.Dropped()) })),
	series("ledgerkv_node_admitted", "1 once every initial member has accepted this node's directory.",
		ofNode(func(s *Server) float64 { return oneIf(s.admitted()) })),
	series("ledgerkv_problems", "Problems and warnings that /readyz lists, by the check that found them.",
		source{[]string{"check"}, foundProblems}),
	series("ledgerkv_certificate_expiry_time_seconds",
		"Earliest expiry of the node's certificate and its CA, in Unix seconds; 0 without TLS.",
		ofNode(func(s *Server) float64 { return certificateExpiry(s) })),

	series("ledgerkv_port_refusals_total",
		"Connections and admin requests refused as unknown or over a limit; on the peer port, by either side.",
		source{[]string{"port"}, portRefusals}),

	series("ledgerkv_replica_role", "1 for the replica's current role, 0 for the other roles.",
		source{[]string{"group", "role"}, replicaRoles}),
	series("ledgerkv_replica_up", "1 while the replica works; 0 if it has stopped, failed to open or lost its state.",
		source{[]string{"group"}, replicasUp}),
	series("ledgerkv_replica_has_leader", "1 while the replica knows a leader.",
		ofReplicas(func(r *replica) float64 { return oneIf(r.status.Role.Leader != "") })),
	series("ledgerkv_replica_term", "Current Raft term.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Role.Term) })),
	series("ledgerkv_replica_commit_index", "Highest index known to be committed.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Commit) })),
	series("ledgerkv_replica_applied_index", "Highest index applied.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Applied) })),
	series("ledgerkv_replica_synced_index", "Highest index flushed to this node's disk.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Synced) })),
	series("ledgerkv_replica_first_index", "Lowest index still in the log.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.First) })),
	series("ledgerkv_replica_last_index", "Highest index in the log, committed or not.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Last) })),
	series("ledgerkv_replica_position_bytes", "Position of the end of the log.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Position) })),
	series("ledgerkv_replica_log_bytes", "Size of the retained log.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Position - r.Group.Group.Ledger().Base().Position) })),
	series("ledgerkv_replica_disk_full", "1 while writes are refused because the disk is full.",
		ofReplicas(func(r *replica) float64 { return oneIf(r.status.DiskFull) })),
	series("ledgerkv_replica_refuses_entries",
		"1 while the replica falls behind because it has no space for the leader's entries.",
		ofReplicas(func(r *replica) float64 {
			_, behind := r.Group.Group.NoSpace()
			return oneIf(behind)
		})),
	series("ledgerkv_replica_format", "Active entry format.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Format) })),
	series("ledgerkv_replica_damaged_pieces", "Damaged places in the replica's files, as found by the scrubber or any other read.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Damaged) })),

	series("ledgerkv_peer_match_index", "On a leader: highest index known to be durable on the peer.",
		ofFollowers(func(p *raft.PeerStatus) float64 { return float64(p.Match) })),
	series("ledgerkv_peer_inflight_bytes", "On a leader: unacknowledged bytes sent to the peer.",
		ofFollowers(func(p *raft.PeerStatus) float64 { return float64(p.InflightBytes) })),
	series("ledgerkv_peer_inflight_messages", "On a leader: unacknowledged messages sent to the peer.",
		ofFollowers(func(p *raft.PeerStatus) float64 { return float64(p.InflightMessages) })),

	durations("ledgerkv_flush_seconds", "Time to write and flush a group's log.",
		"group", func(at *scrape, add func(*histogram, string)) {
			for _, r := range at.replicas {
				add(&at.opts.Metrics.group(r.ID).flushes, r.Name)
			}
		}),
	series("ledgerkv_flush_batches_total", "Write batches flushed; under load, several share one flush.",
		ofGroups(func(g *groupMetrics) uint64 { return g.batches.Load() })),
	series("ledgerkv_role_changes_total", "Changes of role, term, leader or readiness.",
		ofGroups(func(g *groupMetrics) uint64 { return g.roleChanges.Load() })),
	series("ledgerkv_replica_failures_total", "Fatal failures of the replica; at most 1 per process.",
		ofGroups(func(g *groupMetrics) uint64 { return g.failures.Load() })),
	series("ledgerkv_images_made_total", "Snapshots taken on this node.",
		ofGroups(func(g *groupMetrics) uint64 { return g.images[node.SnapshotMade].Load() })),
	series("ledgerkv_images_sent_total", "Snapshots sent completely to a peer.",
		ofGroups(func(g *groupMetrics) uint64 { return g.images[node.SnapshotSent].Load() })),
	series("ledgerkv_images_installed_total", "Snapshots received from a leader and installed.",
		ofGroups(func(g *groupMetrics) uint64 { return g.images[node.SnapshotInstalled].Load() })),

	series("ledgerkv_peer_connections_total", "Connections established to the peer; there are three per peer.",
		ofPeers(func(p *peerMetrics) uint64 { return p.connected.Load() })),
	series("ledgerkv_peer_disconnections_total", "Connections to or from the peer that broke.",
		ofPeers(func(p *peerMetrics) uint64 { return p.disconnected.Load() })),
	series("ledgerkv_peer_messages_dropped_total",
		"Messages to or from the peer dropped because of a missing connection or a full queue.",
		ofPeers(func(p *peerMetrics) uint64 { return p.dropped.Load() })),

	series("ledgerkv_client_connections", "Open connections on the client port.",
		ofNode(func(s *Server) float64 { return float64(s.rpc.Conns()) })),
	series("ledgerkv_client_connections_max",
		"Connection limit of the client port, which a low open-file limit reduces.",
		ofNode(func(s *Server) float64 { return float64(s.limits.clients) })),
	series("ledgerkv_client_connections_refused_total", "Connections refused because the client port was at its limit.",
		ofNode(func(s *Server) float64 { return float64(s.opts.Metrics.clientsRefused.Load()) })),
	series("ledgerkv_requests_total", "Requests answered on the client port, by operation and result.",
		source{[]string{"verb", "code"}, answeredRequests}),
	durations("ledgerkv_request_seconds", "Latency of requests on the client port, excluding streams.",
		"verb", func(at *scrape, add func(*histogram, string)) {
			for v := range rpc.Verb(rpc.Verbs) {
				if !v.Streams() {
					add(&at.opts.Metrics.seconds[v], nameOf(v))
				}
			}
		}),
}

func portRefusals(at *scrape, add adder) {
	for p, name := range portNames {
		add(float64(at.opts.Metrics.refusals[p].Load()), name)
	}
}

func stalledLoops(at *scrape, add adder) {
	longest := map[string]time.Duration{} // the loops of a peer that has left and come back may have the same names for a moment
	for _, l := range at.loopStates() {
		longest[l.Name] = max(longest[l.Name], l.Stalled)
	}
	for name, d := range longest {
		add(d.Seconds(), name)
	}
}

func foundProblems(at *scrape, add adder) {
	found := map[string]int{}
	for _, f := range at.findings() {
		found[f.name]++
	}
	for _, c := range checks {
		add(float64(found[c.name]), c.name)
	}
}

func replicaRoles(at *scrape, add adder) {
	for _, r := range at.replicas {
		for role := raft.Follower; role <= raft.Learner; role++ {
			add(oneIf(r.open() && r.status.Role.Err == nil && r.status.Role.Role == role), r.Name, role.String())
		}
	}
}

func replicasUp(at *scrape, add adder) {
	for _, r := range at.replicas {
		if !r.opening() {
			add(oneIf(r.open() && r.status.Role.Err == nil && r.status.StateLost == nil), r.Name)
		}
	}
}

func answeredRequests(at *scrape, add adder) {
	for v := range at.opts.Metrics.requests {
		for c := range at.opts.Metrics.requests[v] {
			add(float64(at.opts.Metrics.requests[v][c].Load()), nameOf(rpc.Verb(v)), rpc.Code(c).String())
		}
	}
}

func nameOf(v rpc.Verb) string {
	if v == 0 {
		return "unknown"
	}
	return v.String()
}

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
