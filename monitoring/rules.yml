# Prometheus alerts for the metrics of the admin port; see docs/operations/monitoring.md.
# With TLS or users, Prometheus needs the token in the nodes' $LEDGERKV_METRICS_TOKEN.
# Targets may have any other labels. If a metric has a label of the same name, Prometheus renames that to exported_NAME.
groups:
  - name: ledgerkv
    rules:
      - alert: LedgerKVNodeDown
        # The alert's own series keeps it firing once the node's last sample is too old.
        expr: >-
          up == 0 and on (job, instance)
          (max_over_time(ledgerkv_node_info[1d]) or max_over_time(ALERTS{alertname="LedgerKVNodeDown"}[1d]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't be scraped."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVReplicaStopped
        expr: ledgerkv_replica_up == 0
        labels: {severity: critical}
        annotations:
          summary: "The replica of {{ $labels.group }} on {{ $labels.instance }} has stopped."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVNoLeader
        expr: ledgerkv_replica_has_leader == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of {{ $labels.group }}."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVClusterSplit
        expr: ledgerkv_cluster_conflicts > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} and another node disagree about their cluster."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVClusterIDsDiffer
        # Other labels of a target, such as its zone, may differ within a cluster.
        expr: >-
          count without (cluster_id) (
          count by (job, namespace, cluster, exported_cluster, cluster_id) (ledgerkv_cluster_info)) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ or $labels.exported_cluster $labels.cluster }} are in {{ $value }} different clusters."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVTooFewVoters
        expr: ledgerkv_group_voters < ledgerkv_group_intended_voters
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports that {{ $labels.group }} has fewer voters than intended."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVCatalogUnavailable
        expr: ledgerkv_catalog_available == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't reach a quorum of the cluster's catalog."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVLoopStalled
        expr: ledgerkv_loop_stalled_seconds > 0
        labels: {severity: critical}
        annotations:
          summary: "The loop {{ $labels.loop }} of {{ $labels.instance }} hangs."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVNodeHasProblems
        expr: ledgerkv_problems > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails the check {{ $labels.check }}."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVNodeRolledBack
        # A rollback that is found at the start does not show as a change of the counter.
        expr: >-
          ledgerkv_node_rollbacks_total > 0 unless (changes(ledgerkv_node_rollbacks_total[1h]) == 0
          and on (job, instance) time() - ledgerkv_node_start_time_seconds > 3600)
        labels: {severity: warning}
        annotations:
          summary: "The directory of {{ $labels.instance }} was reset to an older copy."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVDiskFull
        expr: ledgerkv_replica_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes to {{ $labels.group }} because its disk is full."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVMemoryFull
        expr: ledgerkv_problems{check="memory"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes because its stores fill its memory."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVMemoryLow
        expr: ledgerkv_memory_data_bytes / (ledgerkv_memory_data_limit_bytes > 0) > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The stores of {{ $labels.instance }} use {{ $value | humanizePercentage }} of their memory."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVDiskLow
        expr: ledgerkv_disk_free_bytes / ledgerkv_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVDiskFillingUp
        expr: |-
          predict_linear(ledgerkv_disk_free_bytes[1h], 4 * 3600) < 0
          and ledgerkv_disk_free_bytes / ledgerkv_disk_size_bytes < 0.4
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVDiskSlow
        expr: histogram_quantile(0.99, rate(ledgerkv_flush_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Flushes of {{ $labels.group }} on {{ $labels.instance }} take {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVReplicaDamaged
        expr: ledgerkv_replica_damaged_pieces > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Files of {{ $labels.group }} on {{ $labels.instance }} are damaged and not repaired."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVFilesRepaired
        expr: |-
          increase(ledgerkv_log_repairs_total[1d]) + increase(ledgerkv_snapshot_repairs_total[1d])
          + increase(ledgerkv_engine_repairs_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Files of {{ $labels.group }} on {{ $labels.instance }} were damaged and repaired."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVFormatsDiffer
        expr: |-
          stddev by (job, namespace, cluster, exported_cluster, group) (
            label_replace(ledgerkv_replica_format, "group", "$1", "exported_group", "(.+)")
            * ignoring (group, node, cluster, version,
              exported_group, exported_node, exported_cluster, exported_version)
            group_left (cluster, exported_cluster) ledgerkv_node_info
          ) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The replicas of {{ $labels.group }} in {{ or $labels.exported_cluster $labels.cluster }} use different entry formats."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVApplyingLags
        expr: ledgerkv_replica_commit_index - ledgerkv_replica_applied_index > 10000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} entries of {{ $labels.group }} to apply."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVFollowerLags
        expr: ledgerkv_replica_last_index - ignoring (peer) group_right () ledgerkv_peer_match_index > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} entries of {{ $labels.group }} behind {{ $labels.instance }}."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVPeerMessagesDropped
        expr: rate(ledgerkv_peer_messages_dropped_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops messages to or from {{ $labels.peer }}."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVFrequentSnapshots
        expr: increase(ledgerkv_snapshots_sent_total[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps sending snapshots of {{ $labels.group }}."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVFrequentElections
        expr: rate(ledgerkv_role_changes_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.group }} changes often, as {{ $labels.instance }} sees it."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      # Raise the threshold if archive.interval is over a minute.
      - alert: LedgerKVBackupOverdue
        expr: time() - ledgerkv_archive_last_backup_time_seconds > 120 and ledgerkv_archive_enabled == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows of no recent backup."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVArchiveLostFiles
        expr: ledgerkv_archive_damaged == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found files of the archive missing or damaged."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVArchiveNotOwned
        expr: ledgerkv_archive_refused == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The archive refuses {{ $labels.instance }}. If this cluster replaces its owner, run: ledgerkv backup create --take-over ARCHIVE"
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVGroupNotArchived
        expr: ledgerkv_archive_group_behind == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows of no recent backup of group {{ $labels.group }}."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVArchiveHasGap
        expr: increase(ledgerkv_archive_gaps_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} trimmed entries before they were archived."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      # Raise the offsets to the longest retention of your streams.
      - alert: LedgerKVStreamKeepsLog
        expr: |-
          ledgerkv_stream_first_index > 0 and ledgerkv_stream_first_index == ledgerkv_stream_first_index offset 1d
          and ledgerkv_replica_log_bytes - ledgerkv_replica_log_bytes offset 1d > 2^30
        labels: {severity: info}
        annotations:
          summary: "A stream keeps the log of {{ $labels.group }} on {{ $labels.instance }} from being trimmed."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVConsumerFailing
        expr: ledgerkv_stream_consumers_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A consumer in {{ $labels.group }} is failing, as {{ $labels.instance }} sees it."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      # Choose the threshold for your message rate, in both places. Paused workers are left to the next alert.
      - alert: LedgerKVConsumerLags
        expr: ledgerkv_stream_consumer_max_lag_messages > 1000
          unless max without (consumer) (
          ledgerkv_stream_consumer_messages{state="lag"} - ignoring (state) ledgerkv_stream_consumer_paused_messages
          ) <= 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A consumer in {{ $labels.group }} is {{ $value }} messages behind, as {{ $labels.instance }} sees it."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVConsumerPaused
        expr: ledgerkv_stream_consumer_paused_messages > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer }} in {{ $labels.group }} is paused with {{ $value }} jobs, as {{ $labels.instance }} sees it."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVStreamHeld
        expr: ledgerkv_streams_held > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Delayed messages suspend the retention of a stream in {{ $labels.group }}, as {{ $labels.instance }} sees it."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      # Retries absorb a few failures: three, and one for each ten jobs that succeed.
      - alert: LedgerKVJobsFail
        expr: increase(ledgerkv_jobs_total{outcome="failed"}[15m])
          > ignoring (outcome) 3 + increase(ledgerkv_jobs_total{outcome="ok"}[15m]) / 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Jobs of {{ $labels.consumer }} in {{ $labels.group }} keep failing, as {{ $labels.instance }} sees it."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVDeadLetters
        expr: ledgerkv_stream_consumer_messages{state="dead"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer }} in {{ $labels.group }} has dead letters, as {{ $labels.instance }} sees it."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVConsumersNotMonitored
        expr: ledgerkv_stream_consumers_truncated == 1
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.group }} has more consumers than a scrape of {{ $labels.instance }} reads."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVRequestsFail
        expr: rate(ledgerkv_port_errors_total{code=~"busy|uncertain|disk full|failed"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Requests at the {{ $labels.port }} port of {{ $labels.instance }} fail with "{{ $labels.code }}".'
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVTooManyClients
        expr: rate(ledgerkv_client_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses client connections."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVPortRefusesCallers
        expr: rate(ledgerkv_port_refusals_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.port }} port of {{ $labels.instance }} refuses callers."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVOpenFilesNearLimit
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) ledgerkv_node_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open-file limit."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts

      - alert: LedgerKVLogLinesDropped
        expr: rate(ledgerkv_log_lines_dropped_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops log lines."
          runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts
