# Run with: promtool test rules monitoring/rules_test.yml
# In each test the alert fires for the instance or cluster "bad", and for no other.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: LedgerKVNodeDown
    interval: 1m
    input_series:
      - {series: 'up{instance="bad"}', values: '1 0x1500'}
      - {series: 'up{instance="good"}', values: '1x20'}
      - {series: 'ledgerkv_node_info{instance="bad", node="n1", cluster="c", version="v1"}', values: '1'}
      - {series: 'ledgerkv_node_info{instance="good", node="n1", cluster="c", version="v1"}', values: '1x20'}
      - {series: 'up{instance="not-ledgerkv"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVNodeDown", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]
      - expr: count by (instance) (ALERTS{alertname="LedgerKVNodeDown", alertstate="firing"})
        eval_time: 25h
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVReplicaStopped
    interval: 1m
    input_series:
      - {series: 'ledgerkv_replica_up{instance="bad", group="kv"}', values: '0x20'}
      - {series: 'ledgerkv_replica_up{instance="good", group="kv"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVReplicaStopped", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVNoLeader
    interval: 1m
    input_series:
      - {series: 'ledgerkv_replica_has_leader{instance="bad", group="kv"}', values: '0x20'}
      - {series: 'ledgerkv_replica_has_leader{instance="good", group="kv"}', values: '1x14 0 1x5'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVNoLeader", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVClusterSplit
    interval: 1m
    input_series:
      - {series: 'ledgerkv_cluster_conflicts{instance="bad"}', values: '1x20'}
      - {series: 'ledgerkv_cluster_conflicts{instance="good"}', values: '0x14 1 0x5'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVClusterSplit", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVClusterIDsDiffer
    interval: 1m
    input_series:
      - {series: 'ledgerkv_cluster_info{instance="a", cluster="bad", cluster_id="1"}', values: '1x20'}
      - {series: 'ledgerkv_cluster_info{instance="b", cluster="bad", cluster_id="2"}', values: '1x20'}
      - {series: 'ledgerkv_cluster_info{instance="c", cluster="good", cluster_id="3"}', values: '1x20'}
      - {series: 'ledgerkv_cluster_info{instance="d", cluster="good", cluster_id="3"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="LedgerKVClusterIDsDiffer", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{cluster="bad"}', value: 1}]

  - name: LedgerKVTooFewVoters
    interval: 1m
    input_series:
      - {series: 'ledgerkv_group_voters{instance="bad", group="kv"}', values: '2x20'}
      - {series: 'ledgerkv_group_voters{instance="good", group="kv"}', values: '3x10 2x9'}
      - {series: 'ledgerkv_group_intended_voters{instance="bad", group="kv"}', values: '3x20'}
      - {series: 'ledgerkv_group_intended_voters{instance="good", group="kv"}', values: '3x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVTooFewVoters", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVCatalogUnavailable
    interval: 1m
    input_series:
      - {series: 'ledgerkv_catalog_available{instance="bad"}', values: '0x20'}
      - {series: 'ledgerkv_catalog_available{instance="good"}', values: '1x14 0 1x5'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVCatalogUnavailable", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVLoopStalled
    interval: 1m
    input_series:
      - {series: 'ledgerkv_loop_stalled_seconds{instance="bad", loop="owner"}', values: '1x20'}
      - {series: 'ledgerkv_loop_stalled_seconds{instance="good", loop="owner"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVLoopStalled", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVNodeHasProblems
    interval: 1m
    input_series:
      - {series: 'ledgerkv_problems{instance="bad", check="leader"}', values: '1x20'}
      - {series: 'ledgerkv_problems{instance="good", check="leader"}', values: '0x12 1x8'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVNodeHasProblems", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVNodeRolledBack
    interval: 1m
    input_series:
      - {series: 'ledgerkv_node_rollbacks_total{instance="bad"}', values: '1x80 2x20'}
      - {series: 'ledgerkv_node_start_time_seconds{instance="bad"}', values: '0x100'}
      - {series: 'ledgerkv_node_rollbacks_total{instance="good"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVNodeRolledBack", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]
      - expr: ALERTS{alertname="LedgerKVNodeRolledBack"}
        eval_time: 70m
        exp_samples: []
      - expr: count by (instance) (ALERTS{alertname="LedgerKVNodeRolledBack", alertstate="firing"})
        eval_time: 90m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVDiskFull
    interval: 1m
    input_series:
      - {series: 'ledgerkv_replica_disk_full{instance="bad", group="kv"}', values: '1x20'}
      - {series: 'ledgerkv_replica_disk_full{instance="good", group="kv"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVDiskFull", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVMemoryFull
    interval: 1m
    input_series:
      - {series: 'ledgerkv_problems{instance="bad", check="memory"}', values: '1x20'}
      - {series: 'ledgerkv_problems{instance="good", check="memory"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVMemoryFull", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVMemoryLow
    interval: 1m
    input_series:
      - {series: 'ledgerkv_memory_data_bytes{instance="bad"}', values: '76x20'}
      - {series: 'ledgerkv_memory_data_bytes{instance="good"}', values: '76x20'}
      - {series: 'ledgerkv_memory_data_limit_bytes{instance="bad"}', values: '100x20'}
      - {series: 'ledgerkv_memory_data_limit_bytes{instance="good"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVMemoryLow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVDiskLow
    interval: 1m
    input_series:
      - {series: 'ledgerkv_disk_free_bytes{instance="bad"}', values: '9x20'}
      - {series: 'ledgerkv_disk_free_bytes{instance="good"}', values: '11x20'}
      - {series: 'ledgerkv_disk_size_bytes{instance="bad"}', values: '100x20'}
      - {series: 'ledgerkv_disk_size_bytes{instance="good"}', values: '100x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVDiskLow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVDiskFillingUp
    interval: 1m
    input_series:
      - {series: 'ledgerkv_disk_free_bytes{instance="bad"}', values: '3900-20x60'}
      - {series: 'ledgerkv_disk_free_bytes{instance="good"}', values: '3900-5x60'}
      - {series: 'ledgerkv_disk_size_bytes{instance="bad"}', values: '10000x60'}
      - {series: 'ledgerkv_disk_size_bytes{instance="good"}', values: '10000x60'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVDiskFillingUp", alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVDiskSlow
    interval: 1m
    input_series:
      - {series: 'ledgerkv_flush_seconds_bucket{instance="bad", group="kv", le="0.1"}', values: '0+90x20'}
      - {series: 'ledgerkv_flush_seconds_bucket{instance="good", group="kv", le="0.1"}', values: '0+100x20'}
      - {series: 'ledgerkv_flush_seconds_bucket{instance="bad", group="kv", le="0.25"}', values: '0+100x20'}
      - {series: 'ledgerkv_flush_seconds_bucket{instance="good", group="kv", le="0.25"}', values: '0+100x20'}
      - {series: 'ledgerkv_flush_seconds_bucket{instance="bad", group="kv", le="+Inf"}', values: '0+100x20'}
      - {series: 'ledgerkv_flush_seconds_bucket{instance="good", group="kv", le="+Inf"}', values: '0+100x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVDiskSlow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVReplicaDamaged
    interval: 1m
    input_series:
      - {series: 'ledgerkv_replica_damaged_pieces{instance="bad", group="kv"}', values: '1x20'}
      - {series: 'ledgerkv_replica_damaged_pieces{instance="good", group="kv"}', values: '1x10 0x10'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVReplicaDamaged", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVFilesRepaired
    interval: 1m
    input_series:
      - {series: 'ledgerkv_log_repairs_total{instance="bad", group="kv"}', values: '0x20'}
      - {series: 'ledgerkv_log_repairs_total{instance="good", group="kv"}', values: '1x20'}
      - {series: 'ledgerkv_snapshot_repairs_total{instance="bad", group="kv"}', values: '0x5 1x15'}
      - {series: 'ledgerkv_snapshot_repairs_total{instance="good", group="kv"}', values: '0x20'}
      - {series: 'ledgerkv_engine_repairs_total{instance="bad", group="kv"}', values: '0x20'}
      - {series: 'ledgerkv_engine_repairs_total{instance="good", group="kv"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVFilesRepaired", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVFormatsDiffer
    interval: 1m
    input_series:
      - {series: 'ledgerkv_replica_format{instance="a", group="kv"}', values: '6x40'}
      - {series: 'ledgerkv_node_info{instance="a", node="a", cluster="bad", version="v1"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{instance="b", group="kv"}', values: '7x40'}
      - {series: 'ledgerkv_node_info{instance="b", node="b", cluster="bad", version="v1"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{instance="c", group="kv"}', values: '5x40'}
      - {series: 'ledgerkv_node_info{instance="c", node="c", cluster="good", version="v1"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{instance="d", group="kv"}', values: '5x40'}
      - {series: 'ledgerkv_node_info{instance="d", node="d", cluster="good", version="v1"}', values: '1x40'}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="LedgerKVFormatsDiffer", alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{cluster="bad"}', value: 1}]

  - name: LedgerKVApplyingLags
    interval: 1m
    input_series:
      - {series: 'ledgerkv_replica_commit_index{instance="bad", group="kv"}', values: '0+1000x20'}
      - {series: 'ledgerkv_replica_commit_index{instance="good", group="kv"}', values: '0+1000x20'}
      - {series: 'ledgerkv_replica_applied_index{instance="bad", group="kv"}', values: '0+100x20'}
      - {series: 'ledgerkv_replica_applied_index{instance="good", group="kv"}', values: '0+900x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVApplyingLags", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVFollowerLags
    interval: 1m
    input_series:
      - {series: 'ledgerkv_replica_last_index{instance="bad", group="kv"}', values: '0+2000x20'}
      - {series: 'ledgerkv_replica_last_index{instance="good", group="kv"}', values: '0+2000x20'}
      - {series: 'ledgerkv_peer_match_index{instance="bad", group="kv", peer="n2"}', values: '0x20'}
      - {series: 'ledgerkv_peer_match_index{instance="good", group="kv", peer="n2"}', values: '0+1990x20'}
      - {series: 'ledgerkv_peer_match_index{instance="bad", group="kv", peer="n3"}', values: '0+2000x20'}
      - {series: 'ledgerkv_peer_match_index{instance="good", group="kv", peer="n3"}', values: '0+2000x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVFollowerLags", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVPeerMessagesDropped
    interval: 1m
    input_series:
      - {series: 'ledgerkv_peer_messages_dropped_total{instance="bad", peer="n2"}', values: '0+10x20'}
      - {series: 'ledgerkv_peer_messages_dropped_total{instance="good", peer="n2"}', values: '0x12 5x8'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVPeerMessagesDropped", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVFrequentSnapshots
    interval: 1m
    input_series:
      - {series: 'ledgerkv_snapshots_sent_total{instance="bad", group="kv"}', values: '0+1x20'}
      - {series: 'ledgerkv_snapshots_sent_total{instance="good", group="kv"}', values: '0x5 1x15'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVFrequentSnapshots", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVFrequentElections
    interval: 1m
    input_series:
      - {series: 'ledgerkv_role_changes_total{instance="bad", group="kv"}', values: '0+10x20'}
      - {series: 'ledgerkv_role_changes_total{instance="good", group="kv"}', values: '0+1x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVFrequentElections", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVBackupOverdue
    interval: 1m
    input_series:
      - {series: 'ledgerkv_archive_last_backup_time_seconds{instance="bad"}', values: '60x20'}
      - {series: 'ledgerkv_archive_last_backup_time_seconds{instance="good"}', values: '0+60x20'}
      - {series: 'ledgerkv_archive_enabled{instance="bad"}', values: '1x20'}
      - {series: 'ledgerkv_archive_enabled{instance="good"}', values: '1x20'}
      - {series: 'ledgerkv_archive_last_backup_time_seconds{instance="no-archive"}', values: '0x20'}
      - {series: 'ledgerkv_archive_enabled{instance="no-archive"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVBackupOverdue", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVArchiveLostFiles
    interval: 1m
    input_series:
      - {series: 'ledgerkv_archive_damaged{instance="bad"}', values: '0x5 1x15'}
      - {series: 'ledgerkv_archive_damaged{instance="good"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVArchiveLostFiles", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVArchiveNotOwned
    interval: 1m
    input_series:
      - {series: 'ledgerkv_archive_refused{instance="bad"}', values: '0x5 1x15'}
      - {series: 'ledgerkv_archive_refused{instance="good"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVArchiveNotOwned", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVGroupNotArchived
    interval: 1m
    input_series:
      - {series: 'ledgerkv_archive_group_behind{instance="bad"}', values: '0x5 1x15'}
      - {series: 'ledgerkv_archive_group_behind{instance="good"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVGroupNotArchived", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVArchiveHasGap
    interval: 1m
    input_series:
      - {series: 'ledgerkv_archive_gaps_total{instance="bad"}', values: '0x5 1x15'}
      - {series: 'ledgerkv_archive_gaps_total{instance="good"}', values: '5x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVArchiveHasGap", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVStreamKeepsLog
    interval: 1m
    input_series:
      - {series: 'ledgerkv_stream_first_index{instance="bad", group="kv"}', values: '7x1445'}
      - {series: 'ledgerkv_stream_first_index{instance="good", group="kv"}', values: '7+1x1445'}
      - {series: 'ledgerkv_replica_log_bytes{instance="bad", group="kv"}', values: '0+1000000x1445'}
      - {series: 'ledgerkv_replica_log_bytes{instance="good", group="kv"}', values: '0+1000000x1445'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVStreamKeepsLog", alertstate="firing"})
        eval_time: 1d1m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVConsumerFailing
    interval: 1m
    input_series:
      - {series: 'ledgerkv_stream_consumers_failing{instance="bad", group="kv"}', values: '1x20'}
      - {series: 'ledgerkv_stream_consumers_failing{instance="good", group="kv"}', values: '0x12 1x8'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVConsumerFailing", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVConsumerLags
    interval: 1m
    input_series:
      - {series: 'ledgerkv_stream_consumer_max_lag_messages{instance="bad", group="kv"}', values: '2000x20'}
      - {series: 'ledgerkv_stream_consumer_max_lag_messages{instance="good", group="kv"}', values: '2000x9 0 2000x9'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVConsumerLags", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVConsumerLags ignores only the paused workers
    interval: 1m
    input_series:
      - {series: 'ledgerkv_stream_consumer_max_lag_messages{instance="bad", group="kv"}', values: '5000x20'}
      - {series: 'ledgerkv_stream_consumer_messages{instance="bad", group="kv", consumer="a", state="lag"}', values: '5000x20'}
      - {series: 'ledgerkv_stream_consumer_paused_messages{instance="bad", group="kv", consumer="a"}', values: '5000x20'}
      - {series: 'ledgerkv_stream_consumer_messages{instance="bad", group="kv", consumer="b", state="lag"}', values: '2000x20'}
      - {series: 'ledgerkv_stream_consumer_paused_messages{instance="bad", group="kv", consumer="b"}', values: '0x20'}
      - {series: 'ledgerkv_stream_consumer_max_lag_messages{instance="good", group="kv"}', values: '5000x20'}
      - {series: 'ledgerkv_stream_consumer_messages{instance="good", group="kv", consumer="a", state="lag"}', values: '5000x20'}
      - {series: 'ledgerkv_stream_consumer_paused_messages{instance="good", group="kv", consumer="a"}', values: '5000x20'}
      - {series: 'ledgerkv_stream_consumer_messages{instance="good", group="kv", consumer="b", state="lag"}', values: '10x20'}
      - {series: 'ledgerkv_stream_consumer_paused_messages{instance="good", group="kv", consumer="b"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVConsumerLags", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVConsumerPaused
    interval: 1m
    input_series:
      - {series: 'ledgerkv_stream_consumer_paused_messages{instance="bad", group="kv"}', values: '1x70'}
      - {series: 'ledgerkv_stream_consumer_paused_messages{instance="good", group="kv"}', values: '0x30 5000x40'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVConsumerPaused", alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVStreamHeld
    interval: 1m
    input_series:
      - {series: 'ledgerkv_streams_held{instance="bad", group="kv"}', values: '1x20'}
      - {series: 'ledgerkv_streams_held{instance="good", group="kv"}', values: '1x9 0 1x9'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVStreamHeld", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVJobsFail
    interval: 1m
    input_series:
      - {series: 'ledgerkv_jobs_total{instance="bad", group="kv", consumer="all", outcome="failed"}', values: '1+1x20'}
      - {series: 'ledgerkv_jobs_total{instance="bad", group="kv", consumer="all", outcome="ok"}', values: '0x20'}
      - {series: 'ledgerkv_jobs_total{instance="bad", group="kv", consumer="many", outcome="failed"}', values: '0+20x20'}
      - {series: 'ledgerkv_jobs_total{instance="bad", group="kv", consumer="many", outcome="ok"}', values: '0+100x20'}
      - {series: 'ledgerkv_jobs_total{instance="good", group="kv", consumer="few", outcome="failed"}', values: '0+5x20'}
      - {series: 'ledgerkv_jobs_total{instance="good", group="kv", consumer="few", outcome="ok"}', values: '0+100x20'}
      - {series: 'ledgerkv_jobs_total{instance="good", group="kv", consumer="once", outcome="failed"}', values: '0x5 2x15'}
      - {series: 'ledgerkv_jobs_total{instance="good", group="kv", consumer="once", outcome="ok"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVJobsFail", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 2}]

  - name: LedgerKVDeadLetters
    interval: 1m
    input_series:
      - {series: 'ledgerkv_stream_consumer_messages{instance="bad", group="kv", state="dead"}', values: '1x20'}
      - {series: 'ledgerkv_stream_consumer_messages{instance="good", group="kv", state="delayed"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVDeadLetters", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVConsumersNotMonitored
    interval: 1m
    input_series:
      - {series: 'ledgerkv_stream_consumers_truncated{instance="bad", group="kv"}', values: '1x20'}
      - {series: 'ledgerkv_stream_consumers_truncated{instance="good", group="kv"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVConsumersNotMonitored", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVRequestsFail
    interval: 1m
    input_series:
      - {series: 'ledgerkv_port_errors_total{instance="bad", port="client", code="busy"}', values: '0+10x20'}
      - {series: 'ledgerkv_port_errors_total{instance="good", port="client", code="busy"}', values: '5x20'}
      - {series: 'ledgerkv_port_errors_total{instance="good", port="client", code="not found"}', values: '0+10x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVRequestsFail", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVTooManyClients
    interval: 1m
    input_series:
      - {series: 'ledgerkv_client_connections_refused_total{instance="bad"}', values: '0+10x20'}
      - {series: 'ledgerkv_client_connections_refused_total{instance="good"}', values: '5x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVTooManyClients", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVPortRefusesCallers
    interval: 1m
    input_series:
      - {series: 'ledgerkv_port_refusals_total{instance="bad", port="peer"}', values: '0+10x20'}
      - {series: 'ledgerkv_port_refusals_total{instance="good", port="peer"}', values: '0x12 1x8'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVPortRefusesCallers", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVOpenFilesNearLimit
    interval: 1m
    input_series:
      - {series: 'process_open_fds{instance="bad"}', values: '90x20'}
      - {series: 'process_open_fds{instance="good"}', values: '70x20'}
      - {series: 'process_max_fds{instance="bad"}', values: '100x20'}
      - {series: 'process_max_fds{instance="good"}', values: '100x20'}
      - {series: 'ledgerkv_node_info{instance="bad", node="n1", cluster="c", version="v1"}', values: '1x20'}
      - {series: 'ledgerkv_node_info{instance="good", node="n1", cluster="c", version="v1"}', values: '1x20'}
      - {series: 'process_open_fds{instance="not-ledgerkv"}', values: '90x20'}
      - {series: 'process_max_fds{instance="not-ledgerkv"}', values: '100x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVOpenFilesNearLimit", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]

  - name: LedgerKVLogLinesDropped
    interval: 1m
    input_series:
      - {series: 'ledgerkv_log_lines_dropped_total{instance="bad"}', values: '0+10x20'}
      - {series: 'ledgerkv_log_lines_dropped_total{instance="good"}', values: '5x20'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="LedgerKVLogLinesDropped", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{instance="bad"}', value: 1}]
