package monitor

import (
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// families are the metrics of a node, without the prefix "ledgerkv_". Counters for alerts exist from
// the start, because rate() misses the event that creates a series.
var families = []family{
	metric("node_info", "node cluster version",
		"Identity and version of this node; always 1. The version can be empty on an embedded node.",
		func(at *scrape) { at.add(1, string(at.opts.ID), at.opts.Cluster, at.clientPort.Load().version) }),
	ofNode("node_start_time_seconds", "Start time of the node, in seconds since the Unix epoch.",
		func(m *Monitor) float64 { return float64(m.start.UnixMilli()) / 1000 }),
	metric("loop_stalled_seconds", "loop",
		"How long one of the node's internal loops or callbacks has been stalled. The value stays 0 "+
			"until the stall lasts longer than that loop's or callback's timeout. While a storage engine "+
			"waits for disk space, loops that do I/O report 0.", stalledLoops),
	ofNode("log_lines_dropped_total", "Diagnostic log lines dropped because the output was too slow or failed.",
		func(*Monitor) float64 { return float64(logging.Dropped()) }),
	ofNode("node_admitted",
		"1 once the node may take part in groups. Each initial member of a new cluster reports 0 "+
			"until all other initial members have accepted it. A node that joins an existing cluster "+
			"reports 1 even before it is added as a member.",
		func(m *Monitor) float64 { return float64(oneIf(m.node.Load() != nil && m.node.Load().Admitted())) }),
	ofNode("node_rollbacks_total",
		"Times that this node confirmed that its data directory was cloned or reset to an older copy. "+
			"The node detects resets with the directory's RUNS file, so a missing or damaged RUNS file "+
			"can also increase the count.", rollbacks),
	metric("problems", "check",
		"Number of problems and warnings that /readyz lists, by health check. For a check that "+
			"applies to the whole node, such as the certificate check, the value is 0 or 1.", problems),
	ofNode("certificate_expiry_time_seconds",
		"Earliest expiry time of any certificate in the node's chain, including the CA certificate, "+
			"in Unix seconds. 0 if the time is unknown or the node does not use TLS.",
		certificateExpiry),
	ofDisk("disk_free_bytes", "Free space on the disk that holds the data directory, excluding space reserved for root.",
		func(s *space) uint64 { return s.free }),
	ofDisk("disk_size_bytes", "Size of the disk that holds the data directory, excluding space reserved for root.",
		func(s *space) uint64 { return s.total }),
	ofNode("memory_limit_bytes", "The node's memory limit; 0 if there is none.",
		func(m *Monitor) float64 { return float64(m.memory().Limit) }),
	ofNode("memory_data_bytes",
		"Memory of the current keys of all stores that share the limit. With Pebble, the most that its caches "+
			"and buffers take.",
		func(m *Monitor) float64 { return float64(m.memory().Data) }),
	ofNode("memory_data_limit_bytes",
		"Memory of the current keys from which writes that add data are refused; 0 without a limit. With "+
			"Pebble, the memory limit.",
		func(m *Monitor) float64 { return float64(m.memory().MaxData) }),
	ofNode("memory_history_bytes", "Memory of the history of all stores that share the limit; 0 with Pebble.",
		func(m *Monitor) float64 { return float64(m.memory().History) }),

	metric("cluster_info", "cluster cluster_id",
		"Name and ID of the node's cluster; always 1. Absent until the cluster has an ID.", clusterInfo),
	metric("cluster_conflicts", "", "Nodes that have recently disagreed with this one about their cluster.",
		func(at *scrape) { at.add(float64(len(at.cluster.Conflicts))) }),
	metric("catalog_available", "",
		"1 while the cluster's catalog can be changed through this node. Absent until the cluster has an ID.",
		catalogAvailable),
	ofClusterGroups("group_voters", "Voters of the group, reachable or not. Covers the groups on other nodes, too.",
		func(g *node.ClusterGroup) int { return len(g.Members.Voters()) }),
	ofClusterGroups("group_intended_voters", "Voters that the group is meant to have; 0 without a cluster catalog.",
		func(g *node.ClusterGroup) int { return g.IntendedVoters }),

	ofNode("archive_enabled", "1 once this node has started with continuous archiving configured.",
		func(m *Monitor) float64 { return float64(oneIf(m.Archive.maxAge.Load() > 0)) }),
	ofNode("archive_active", "1 while this node takes the continuous backups of at least one group.",
		func(m *Monitor) float64 { return float64(oneIf(m.Archive.Active.Load())) }),
	ofNode("archive_last_backup_time_seconds",
		"Start time of the newest complete backup that continuous archiving on this node has seen, in "+
			"Unix seconds; 0 if none. Ignores backups that were not confirmed by a majority of voters. "+
			"Also ignores backups taken before the cluster was last recovered or restored from an "+
			"archive.",
		func(m *Monitor) float64 { return time.Duration(m.Archive.Last.Load()).Seconds() }),
	ofNode("archive_written_bytes_total",
		"Bytes of snapshot, log and index files that continuous archiving on this node wrote.",
		func(m *Monitor) float64 { return float64(m.Archive.Bytes.Load()) }),
	ofNode("archive_failures_total",
		"Times that continuous archiving on this node failed to take a backup, or to read or prune the archive.",
		func(m *Monitor) float64 { return float64(m.Archive.Failures.Load()) }),
	ofNode("archive_damaged", "1 for an hour after this node has found files of the archive missing or damaged.",
		func(m *Monitor) float64 { return float64(oneIf(m.Archive.recentDamage() != "")) }),
	ofNode("archive_refused", "1 while this node's backups fail because the archive belongs to another cluster.",
		func(m *Monitor) float64 { return float64(oneIf(m.Archive.Refused.Load())) }),
	metric("archive_group_behind", "group", "1 for each group whose backup is overdue.", collectArchiveBehind),
	ofNode("archive_gaps_total",
		"Gaps that continuous archiving on this node left in the archive because log entries were "+
			"trimmed before they were archived.",
		func(m *Monitor) float64 { return float64(m.Archive.Gaps.Load()) }),

	metric("replica_role", "group role",
		"1 for the replica's current role, 0 for the other roles. All are 0 unless the replica is running.",
		replicaRoles),
	metric("replica_up", "group",
		"1 while the replica works; 0 if it has stopped, failed to open, or lost its state machine's "+
			"data. A replica that has received a snapshot and is still fetching older log entries reports "+
			"1.",
		replicasUp),
	ofReplicas("replica_has_leader", "1 while the replica knows a leader.",
		func(s *Status) int { return oneIf(s.Role.Leader != "") }),
	ofReplicas("replica_term", "Current Raft term.", func(s *Status) node.Term { return s.Role.Term }),
	ofReplicas("replica_commit_index", "Highest index known to be committed.",
		func(s *Status) node.Index { return s.Commit }),
	ofReplicas("replica_applied_index", "Highest log index applied.", func(s *Status) node.Index { return s.Applied }),
	ofReplicas("replica_synced_index", "Highest index flushed to this node's disk.",
		func(s *Status) node.Index { return s.Synced }),
	ofReplicas("replica_first_index", "Index at which the retained log begins.", func(s *Status) node.Index { return s.First }),
	ofReplicas("replica_last_index", "Highest index in the log, committed or not.",
		func(s *Status) node.Index { return s.Last }),
	ofReplicas("replica_position_bytes", "Byte position of the end of the log.",
		func(s *Status) uint64 { return uint64(s.Position) }),
	ofReplicas("replica_log_bytes", "Size of the log. Trimmed entries count until their segment is removed.",
		(*Status).LogBytes),
	ofReplicas("replica_disk_full",
		"1 while the replica, or a storage engine on this node, lacks disk space or another resource for writing.",
		func(s *Status) int { return oneIf(s.DiskFull) }),
	ofReplicas("replica_refuses_entries",
		"1 while a lasting lack of space keeps the replica from storing the leader's entries.",
		func(s *Status) int { return oneIf(fallsBehind(nil, &s.Group) != "") }),
	ofReplicas("replica_format", "Version of the log entry format that the group uses.",
		func(s *Status) int { return int(s.Format) }),
	ofReplicas("replica_damaged_pieces",
		"Regions of the replica's files that are recorded as damaged.",
		func(s *Status) int { return s.Damaged }),

	metric("store_keys", "group", "Keys in the store.", storeKeys),
	ofStores("store_bytes", "Approximate size of the store's keys, values and history, before compression.",
		func(s *kvmachine.Stats) uint64 { return s.Bytes }),
	ofStores("store_revision", "Latest revision applied.",
		func(s *kvmachine.Stats) uint64 { return uint64(s.Revision) }),
	ofStores("store_compacted_revision",
		"Revision before which the history was discarded; 0 if no history was discarded.",
		func(s *kvmachine.Stats) uint64 { return uint64(s.Compacted) }),
	ofStores("store_history_written_bytes_total",
		"Bytes counted toward keep_history_bytes since the replica's state was loaded.",
		func(s *kvmachine.Stats) uint64 { return s.Written }),
	ofStores("store_leases", "Leases in the store, including those of sessions.",
		func(s *kvmachine.Stats) uint64 { return s.Leases }),
	ofStores("store_watches",
		"Open watches on this node, including those of lock waiters and of a program that embeds the node.",
		func(s *kvmachine.Stats) uint64 { return s.Watches }),

	ofStreams("streams", "Streams in the store.", func(s kvmachine.StreamSummary) uint64 { return s.Streams }),
	metric("streams_held", "group",
		"Streams that exceed their retention because a delayed message waits for workers, up to 1,000.", heldStreams),
	ofStreams("stream_messages", "Messages that the store's streams retain.",
		func(s kvmachine.StreamSummary) uint64 { return s.Messages }),
	ofStreams("stream_bytes",
		"Size of the messages that the store's streams retain, including a fixed overhead per "+
			"message.",
		func(s kvmachine.StreamSummary) uint64 { return s.Bytes }),
	ofStreams("stream_unindexed_messages",
		"Messages not yet recorded in their stream's on-disk index. If there are too many, appends are "+
			"delayed or refused.",
		func(s kvmachine.StreamSummary) uint64 { return s.Pending }),
	ofStreams("stream_first_index",
		"Lowest log index that any stream still needs, or 0 if none does. The leader keeps its log "+
			"from this index on.",
		func(s kvmachine.StreamSummary) uint64 { return uint64(s.FirstRetained) }),
	ofConsumers("stream_consumers",
		"Stream consumers that have a saved offset in the store, whether or not they are running.",
		func(s *ConsumerSummary) uint64 { return s.Count }),
	ofConsumers("stream_consumer_max_lag_messages",
		"Largest lag of any consumer. Lag is the number of messages from the consumer's saved offset "+
			"to the end of its stream, including messages that retention has removed. A saved offset is "+
			"treated as 0 if it is malformed or belongs to a deleted stream.",
		func(s *ConsumerSummary) uint64 { return s.MaxLag }),
	metric("stream_consumer_messages", "group consumer state",
		"Unfinished messages by consumer name, summed over streams. The state is lag, retrying (a part of lag), "+
			"delayed or dead. Names after the first 100 are summed as (other).", collectConsumerMessages),
	metric("stream_consumer_paused_messages", "group consumer",
		"The part of the lag in ledgerkv_stream_consumer_messages that belongs to paused workers.",
		collectPausedMessages),
	ofConsumers("stream_consumers_failing",
		"Consumers that have recorded an error or cannot use their saved offset. An offset is "+
			"unusable if it is malformed, or if the stream or message that it points to was removed.",
		func(s *ConsumerSummary) uint64 { return s.Failing }),
	ofConsumers("stream_consumers_truncated",
		"1 if the store has more consumer state than one scrape may read. In that case, the other "+
			"consumer gauges may omit some consumers.",
		func(s *ConsumerSummary) uint64 { return uint64(oneIf(s.Truncated)) }),

	ofFollowers("peer_match_index", "On a leader: highest index known to be durable on the peer.",
		func(p *raft.PeerStatus) float64 { return float64(p.Match) }),
	ofFollowers("peer_inflight_bytes",
		"On a leader: estimated size of the entries in the messages that ledgerkv_peer_inflight_messages counts.",
		func(p *raft.PeerStatus) float64 { return float64(p.InflightBytes) }),
	ofFollowers("peer_inflight_messages",
		"On a leader: messages with log entries that were sent to the peer and are neither acknowledged "+
			"nor presumed lost.",
		func(p *raft.PeerStatus) float64 { return float64(p.InflightMessages) }),

	metric("flush_seconds", "group",
		"Duration of each completed round of writing and flushing a group's log, including rounds with nothing to write.",
		flushSeconds),
	ofGroups("flush_batches_total",
		"Batches of log writes flushed to disk, including empty batches. One flush can cover several batches.",
		func(g *groupCounters) *atomic.Uint64 { return &g.batches }),
	ofGroups("role_changes_total", "Changes in the replica's role, term, known leader, or readiness to serve as leader.",
		func(g *groupCounters) *atomic.Uint64 { return &g.roleChanges }),
	ofGroups("replica_failures_total", "Times that the replica stopped because of an error.",
		func(g *groupCounters) *atomic.Uint64 { return &g.failures }),
	ofGroups("log_repairs_total", "Repairs of the replica's log files.",
		func(g *groupCounters) *atomic.Uint64 { return &g.repairs[model.RepairedLog] }),
	ofGroups("snapshot_repairs_total", "Times that an intact snapshot replaced the replica's damaged snapshots.",
		func(g *groupCounters) *atomic.Uint64 { return &g.repairs[model.RepairedSnapshot] }),
	ofGroups("engine_repairs_total", "Times that the replica's state was rebuilt after damage to its storage engine.",
		func(g *groupCounters) *atomic.Uint64 { return &g.repairs[model.RepairedEngine] }),
	ofGroups("snapshots_made_total", "Snapshots taken on this node.",
		func(g *groupCounters) *atomic.Uint64 { return &g.snapshots[model.SnapshotMade] }),
	ofGroups("snapshots_sent_total", "Snapshots sent completely to a peer.",
		func(g *groupCounters) *atomic.Uint64 { return &g.snapshots[model.SnapshotSent] }),
	ofGroups("snapshots_installed_total",
		"Snapshots installed on the replica. The count can also increase when the replica repairs its "+
			"state from one of its own snapshots.",
		func(g *groupCounters) *atomic.Uint64 { return &g.snapshots[model.SnapshotInstalled] }),

	ofPeers("peer_connections_total", "Raft and snapshot connections that this node established to the peer.",
		func(p *peerCounters) *atomic.Uint64 { return &p.connected }),
	ofPeers("peer_disconnections_total", "Raft and snapshot connections to or from the peer that have ended.",
		func(p *peerCounters) *atomic.Uint64 { return &p.disconnected }),
	ofPeers("peer_messages_dropped_total",
		"Raft messages to or from the peer that were dropped because a send failed or a queue was full.",
		func(p *peerCounters) *atomic.Uint64 { return &p.dropped }),

	ofNode("client_connections", "Open connections on the client port.",
		func(m *Monitor) float64 { return float64(m.clientPort.Load().conns()) }),
	ofNode("client_connections_max", "Connection limit of the client port; a low open-file limit reduces it.",
		func(m *Monitor) float64 { return float64(m.clientPort.Load().maxConns) }),
	ofNode("client_connections_refused_total", "Connections refused because the client port was at its limit.",
		func(m *Monitor) float64 { return float64(m.clientsRefused.Load()) }),
	metric("port_refusals_total", "port",
		"Connections and requests refused for reasons such as a connection limit or failed "+
			"authentication. For the peer port, includes connections that a peer refused.",
		portRefusals),
	metric("memory_budget_bytes", "pool", "Size of each pool in the memory budget for serving clients.",
		func(at *scrape) { byPool(at, at.budgetStats().Size) }),
	metric("memory_budget_used_bytes", "pool", "Bytes reserved in each pool of the memory budget.",
		func(at *scrape) { byPool(at, at.budgetStats().Used) }),
	ofNode("memory_budget_refusals_total",
		"Requests and responses refused because of the limits of the memory budget.",
		func(m *Monitor) float64 { return float64(m.budgetStats().Refusals) }),
	ofNode("memory_budget_evictions_total", "Connections of slow clients closed to make room in the memory budget.",
		func(m *Monitor) float64 { return float64(m.budgetStats().Evictions) }),
	metric("port_requests_total", "port verb code",
		"Operations served, by port (client, etcd, admin or embedded), verb and result. On the client "+
			"port, each answered request is one operation. On the other ports, some requests run several "+
			"operations, and some are not counted.",
		portRequests),
	metric("port_errors_total", "port code",
		"Operations in ledgerkv_port_requests_total whose code is not ok. When a program calls Get on "+
			"its embedded node, a missing key counts as an error.",
		portErrors),
	metric("requests_total", "verb code",
		"Requests answered on the client port, by operation and result.", clientRequests),
	metric("request_seconds", "verb",
		"Latency of requests served on the client port. Excludes watches, exports, requests from the "+
			"ledgerkv top command, calls that tail a log, and stream reads that wait for messages.",
		clientSeconds),
	metric("etcd_request_seconds", "verb",
		"Latency of operations on the etcd port, excluding watches and waits for a lock or an election.",
		etcdSeconds),

	ofUsage("store_requests_total", "access outcome",
		"Requests that this replica served, from any port or embedded. The access is read or write. The outcome is "+
			"ok (also for a missing key), refused (invalid, denied or over a quota) or failed.", storeRequests),
	ofUsage("store_request_seconds", "access",
		"Latency of those requests, without watches and reads that wait for messages. Frequent embedded calls are "+
			"sampled.", storeLatencies),
	ofUsage("store_transactions_total", "outcome",
		"Attempts to commit an Update, a Txn that writes, or a CompareAndSwap. The outcome is committed, conflict "+
			"(a comparison did not hold, or an Update has to wait for its turn), uncertain or failed.",
		storeTransactions),
	ofUsage("jobs_total", "consumer outcome",
		"Attempts at the jobs of workers, the messages of consumers, and the ticks of periodic jobs (periodic/NAME). "+
			"The outcome is ok, failed, snoozed, or interrupted for an attempt that doesn't count against its job.",
		jobCounts),
	ofUsage("job_run_seconds", "consumer",
		"Run time of those attempts. The messages of a consumer's batch share its time, including the commit.",
		jobRunTimes),
	ofUsage("job_wait_seconds", "consumer",
		"Time from when a job was appended or became due to the start of an attempt.", jobWaits),
}

// ofStreams returns a family with a series for each store. The names of streams are not labels, because
// a store can have a million.
func ofStreams(name, help string, value func(kvmachine.StreamSummary) uint64) family {
	return metric(name, "group", help, func(at *scrape) {
		for _, s := range at.statuses {
			if g := s.Group.Group; g != nil && kvmachine.Runs(g) {
				at.add(float64(value(kvmachine.StreamTotals(kvmachine.Of(g)))), s.Group.Name)
			}
		}
	})
}

func heldStreams(at *scrape) {
	for _, s := range at.statuses {
		if g := s.Group.Group; g != nil && kvmachine.Runs(g) {
			at.add(float64(kvmachine.HeldStreams(kvmachine.Of(g))), s.Group.Name)
		}
	}
}

func (m *Monitor) budgetStats() (stats budget.Stats) {
	if b := m.budget.Load(); b != nil {
		stats = b.Stats()
	}
	return stats
}

func byPool(at *scrape, bytes map[string]int) {
	for pool, n := range bytes {
		at.add(float64(n), pool)
	}
}

func stalledLoops(at *scrape) {
	longest := map[string]time.Duration{} // names repeat for a moment when a peer leaves and returns
	for _, l := range at.loopStates() {
		longest[l.Name] = max(longest[l.Name], l.Stalled)
	}
	for name, d := range longest {
		at.add(d.Seconds(), name)
	}
}

func problems(at *scrape) {
	found := map[string]int{}
	for _, f := range append(at.ownFindings(), at.clusterFindings(at.cluster)...) {
		found[f.Name]++
	}
	for _, c := range checks {
		at.add(float64(found[c.Name]), c.Name)
	}
}

func certificateExpiry(m *Monitor) float64 {
	if m.opts.TLS == nil || m.opts.TLS.Expires().IsZero() {
		return 0
	}
	return float64(m.opts.TLS.Expires().Unix())
}

func replicaRoles(at *scrape) {
	for _, s := range at.statuses {
		for role := raft.Follower; role <= raft.Learner; role++ {
			has := s.Group.Group != nil && s.Role.Err == nil && s.Role.Role == role
			at.add(float64(oneIf(has)), s.Group.Name, role.String())
		}
	}
}

func replicasUp(at *scrape) {
	for _, s := range at.statuses {
		if !s.opening() && !s.dropped() {
			lost := s.StateLost != nil && s.FetchingTo == 0
			at.add(float64(oneIf(s.Err == nil && s.Role.Err == nil && !lost)), s.Group.Name)
		}
	}
}

func flushSeconds(at *scrape) {
	for _, s := range at.statuses {
		at.addHistogram(&at.group(s.Group.ID).flushes, s.Group.Name)
	}
}

func portRefusals(at *scrape) {
	for _, port := range []Port{Client, Etcd, Admin, Peer} {
		at.add(float64(at.refusals[port].Load()), port.String())
	}
}

// portRequests leaves out unused series, as there would be thousands. Each port has one from the start.
func portRequests(at *scrape) {
	for port := range Peer {
		at.eachCount(port, func(verb rpc.Verb, code rpc.Code, n uint64) {
			if n > 0 || (verb == rpc.VerbStatus && code == rpc.CodeOK) {
				at.add(float64(n), port.String(), VerbName(verb), code.String())
			}
		})
	}
}

func portErrors(at *scrape) {
	for port := range Peer {
		var sums [rpc.Codes]uint64
		at.eachCount(port, func(_ rpc.Verb, code rpc.Code, n uint64) { sums[code] += n })
		for code := rpc.CodeOK + 1; int(code) < len(sums); code++ {
			at.add(float64(sums[code]), port.String(), code.String())
		}
	}
}

func clientRequests(at *scrape) {
	at.eachCount(Client, func(verb rpc.Verb, code rpc.Code, n uint64) {
		if Client.known(verb) == verb {
			at.add(float64(n), VerbName(verb), code.String())
		}
	})
}

func clientSeconds(at *scrape) {
	for verb := range rpc.Verb(rpc.Verbs) {
		if !verb.Streams() {
			at.addHistogram(&at.seconds[Client][verb], VerbName(verb))
		}
	}
}

// etcdSeconds leaves out unused verbs other than range, as most nodes have no etcd port.
func etcdSeconds(at *scrape) {
	for verb := range verbs {
		if h := &at.seconds[Etcd][verb]; h.nanos.Load()+h.seconds.Load() > 0 || verb == rpc.VerbRange {
			at.addHistogram(h, VerbName(verb))
		}
	}
}

func oneIf(yes bool) int {
	if yes {
		return 1
	}
	return 0
}
