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
	series("ledgerkv_node_info", "Who this node is; the value is 1.",
		source{[]string{"node", "cluster", "version"}, func(at *scrape, add adder) { add(1, string(at.opts.ID), at.opts.Cluster, at.opts.Version) }}),
	series("ledgerkv_node_start_time_seconds", "When the process started counting, in seconds since the Unix epoch.",
		ofNode(func(s *Server) float64 { return float64(s.opts.Metrics.start.UnixMilli()) / 1000 })),
	series("ledgerkv_loop_stalled_seconds", "For how long a loop or a hook of the node has stood still; 0 while it goes on.",
		source{[]string{"loop"}, stalledLoops}),
	series("ledgerkv_log_lines_dropped_total", "Log lines of this process that were lost, as nobody took them in time or they could not be written.",
		ofNode(func(*Server) float64 { return float64(logqueue.Dropped()) })),
	series("ledgerkv_node_admitted", "1 once every initial member has recognised this node's directory.",
		ofNode(func(s *Server) float64 { return oneIf(s.admitted()) })),
	series("ledgerkv_problems", "What keeps the node from being ready, as /readyz lists it, by the check that found it.",
		source{[]string{"check"}, foundProblems}),
	series("ledgerkv_certificate_expiry_time_seconds", "When the node's certificate expires, or its authority if that is sooner, in seconds since the Unix epoch; 0 without TLS.",
		ofNode(func(s *Server) float64 { return certificateExpiry(s) })),

	series("ledgerkv_port_refusals_total", "Connections, and requests on the admin port, that a port has refused: unknown callers, or too many. At the peer port it may have been the other side.",
		source{[]string{"port"}, portRefusals}),

	series("ledgerkv_replica_role", "1 for the role that the replica has, 0 for the others.", source{[]string{"group", "role"}, replicaRoles}),
	series("ledgerkv_replica_up", "1 while the replica works, 0 when it has stopped, could not be opened, or has lost its state.",
		source{[]string{"group"}, replicasUp}),
	series("ledgerkv_replica_has_leader", "1 while a leader is known.", ofReplicas(func(r *replica) float64 { return oneIf(r.status.Role.Leader != "") })),
	series("ledgerkv_replica_term", "The term of the replica.", ofReplicas(func(r *replica) float64 { return float64(r.status.Role.Term) })),
	series("ledgerkv_replica_commit_index", "The index up to which entries are known to be committed.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Commit) })),
	series("ledgerkv_replica_applied_index", "The index up to which entries are applied.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Applied) })),
	series("ledgerkv_replica_synced_index", "The index up to which entries are durable on this node.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Synced) })),
	series("ledgerkv_replica_first_index", "The first index that the log still holds.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.First) })),
	series("ledgerkv_replica_last_index", "The last index in the log, committed or not.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Last) })),
	series("ledgerkv_replica_position_bytes", "The position at which the log ends.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Position) })),
	series("ledgerkv_replica_log_bytes", "The bytes of log that the replica holds, from its base to its end.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Position - r.Group.Group.Ledger().Base().Position) })),
	series("ledgerkv_replica_disk_full", "1 while writes are refused because the device is full.",
		ofReplicas(func(r *replica) float64 { return oneIf(r.status.DiskFull) })),
	series("ledgerkv_replica_refuses_entries", "1 while the device is too full for what the leader sends, so that the replica falls behind.",
		ofReplicas(func(r *replica) float64 {
			_, behind := r.Group.Group.NoSpace()
			return oneIf(behind)
		})),
	series("ledgerkv_replica_format", "The entry format in force.", ofReplicas(func(r *replica) float64 { return float64(r.status.Format) })),
	series("ledgerkv_replica_damaged_pieces", "Damaged places in the replica's files, as found by the scrubber or any other read.",
		ofReplicas(func(r *replica) float64 { return float64(r.status.Damaged) })),

	series("ledgerkv_peer_match_index", "On a leader: the last entry known to be durable at the peer.",
		ofFollowers(func(p *raft.PeerStatus) float64 { return float64(p.Match) })),
	series("ledgerkv_peer_inflight_bytes", "On a leader: bytes sent to the peer and not acknowledged.",
		ofFollowers(func(p *raft.PeerStatus) float64 { return float64(p.InflightBytes) })),
	series("ledgerkv_peer_inflight_messages", "On a leader: messages sent to the peer and not acknowledged.",
		ofFollowers(func(p *raft.PeerStatus) float64 { return float64(p.InflightMessages) })),

	durations("ledgerkv_flush_seconds", "How long writing and flushing a group's log took.",
		"group", func(at *scrape, add func(*histogram, string)) {
			for _, r := range at.replicas {
				add(&at.opts.Metrics.group(r.ID).flushes, r.Name)
			}
		}),
	series("ledgerkv_flush_batches_total", "Batches that flushes made durable; several share one under load.",
		ofGroups(func(g *groupMetrics) uint64 { return g.batches.Load() })),
	series("ledgerkv_role_changes_total", "Changes of role, term, leader or readiness.",
		ofGroups(func(g *groupMetrics) uint64 { return g.roleChanges.Load() })),
	series("ledgerkv_replica_failures_total", "How often the replica has stopped for good: 0 or 1 in the life of a process.",
		ofGroups(func(g *groupMetrics) uint64 { return g.failures.Load() })),
	series("ledgerkv_images_made_total", "Snapshots that were made on this node.",
		ofGroups(func(g *groupMetrics) uint64 { return g.images[node.SnapshotMade].Load() })),
	series("ledgerkv_images_sent_total", "Snapshots that a peer has taken from this node as a whole.",
		ofGroups(func(g *groupMetrics) uint64 { return g.images[node.SnapshotSent].Load() })),
	series("ledgerkv_images_installed_total", "Snapshots that took the place of this node's log and machine.",
		ofGroups(func(g *groupMetrics) uint64 { return g.images[node.SnapshotInstalled].Load() })),

	series("ledgerkv_peer_connections_total", "Links to the peer that came up; there are three for each peer.",
		ofPeers(func(p *peerMetrics) uint64 { return p.connected.Load() })),
	series("ledgerkv_peer_disconnections_total", "Connections with the peer that broke, in either direction.",
		ofPeers(func(p *peerMetrics) uint64 { return p.disconnected.Load() })),
	series("ledgerkv_peer_messages_dropped_total", "Messages to and from the peer that were dropped: no connection, a broken one, or a full queue.",
		ofPeers(func(p *peerMetrics) uint64 { return p.dropped.Load() })),

	series("ledgerkv_client_connections", "Connections to the client port.", ofNode(func(s *Server) float64 { return float64(s.rpc.Conns()) })),
	series("ledgerkv_client_connections_max", "How many connections to the client port there may be; the process's limit of open files may make them fewer.",
		ofNode(func(s *Server) float64 { return float64(s.limits.clients) })),
	series("ledgerkv_client_connections_refused_total", "Connections to the client port that were refused as there were too many.",
		ofNode(func(s *Server) float64 { return float64(s.opts.Metrics.clientsRefused.Load()) })),
	series("ledgerkv_requests_total", "Requests answered on the client port, by verb and outcome.", source{[]string{"verb", "code"}, answeredRequests}),
	durations("ledgerkv_request_seconds", "How long requests on the client port took, by verb; streams are left out.",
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
