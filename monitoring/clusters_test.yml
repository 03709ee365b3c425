# Run with: promtool test rules monitoring/clusters_test.yml
# These tests check which nodes the alerts take for one cluster.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: clusters of one name in different jobs
    interval: 1m
    input_series:
      - {series: 'ledgerkv_cluster_info{job="one", instance="a", cluster="orders", cluster_id="1"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="a", cluster="orders", node="a"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="a", group="kv"}', values: '6x40'}
      - {series: 'ledgerkv_cluster_info{job="two", instance="a", cluster="orders", cluster_id="2"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="two", instance="a", cluster="orders", node="a"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="two", instance="a", group="kv"}', values: '7x40'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 35m, exp_samples: []}

  - name: clusters of one name in different namespaces
    interval: 1m
    input_series:
      - {series: 'ledgerkv_cluster_info{job="one", instance="a", namespace="x", cluster="orders", cluster_id="1"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="a", namespace="x", cluster="orders", node="a"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="a", namespace="x", group="kv"}', values: '6x40'}
      - {series: 'ledgerkv_cluster_info{job="one", instance="a", namespace="y", cluster="orders", cluster_id="2"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="a", namespace="y", cluster="orders", node="a"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="a", namespace="y", group="kv"}', values: '7x40'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 35m, exp_samples: []}

  - name: clusters of one name whose targets differ in the label cluster
    interval: 1m
    input_series:
      - {series: 'ledgerkv_cluster_info{job="one", instance="a", cluster="x", exported_cluster="orders", cluster_id="1"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="a", cluster="x", exported_cluster="orders", node="a"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="a", cluster="x", group="kv"}', values: '6x40'}
      - {series: 'ledgerkv_cluster_info{job="one", instance="b", cluster="y", exported_cluster="orders", cluster_id="2"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="b", cluster="y", exported_cluster="orders", node="b"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="b", cluster="y", group="kv"}', values: '7x40'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 35m, exp_samples: []}

  - name: clusters of different names whose targets share the label cluster
    interval: 1m
    input_series:
      - {series: 'ledgerkv_cluster_info{job="one", instance="a", cluster="x", exported_cluster="orders", cluster_id="1"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="a", cluster="x", exported_cluster="orders", node="a"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="a", cluster="x", group="kv"}', values: '6x40'}
      - {series: 'ledgerkv_cluster_info{job="one", instance="b", cluster="x", exported_cluster="users", cluster_id="2"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="b", cluster="x", exported_cluster="users", node="b"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="b", cluster="x", group="kv"}', values: '7x40'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 35m, exp_samples: []}

  - name: a split cluster whose targets have the label cluster
    interval: 1m
    input_series:
      - {series: 'ledgerkv_cluster_info{job="one", instance="a", cluster="x", exported_cluster="orders", cluster_id="1"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="a", cluster="x", exported_cluster="orders", node="a"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="a", cluster="x", group="kv"}', values: '6x40'}
      - {series: 'ledgerkv_cluster_info{job="one", instance="b", cluster="x", exported_cluster="orders", cluster_id="2"}', values: '1x40'}
      - {series: 'ledgerkv_node_info{job="one", instance="b", cluster="x", exported_cluster="orders", node="b"}', values: '1x40'}
      - {series: 'ledgerkv_replica_format{job="one", instance="b", cluster="x", group="kv"}', values: '7x40'}
    alert_rule_test:
      - alertname: LedgerKVClusterIDsDiffer
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: critical, job: one, cluster: x, exported_cluster: orders}
            exp_annotations:
              summary: The nodes of orders are in 2 different clusters.
              runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts
      - alertname: LedgerKVFormatsDiffer
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, group: kv, job: one, cluster: x, exported_cluster: orders}
            exp_annotations:
              summary: The replicas of kv in orders use different entry formats.
              runbook_url: https://github.com/ledgerkv/ledgerkv/blob/main/docs/operations/troubleshooting.md#alerts
