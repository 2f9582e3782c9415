# Tests alerts.yaml and the Grafana dashboards with promtool. `hack/test` writes the alerts to rules.yaml, and each query of the dashboards as a
# recording rule to panels.json. Each cluster has the series that matter for its case. The end lists what they lead to after an hour.
rule_files: [rules.yaml, panels.json]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'seedbed_build_info{version="0.1.0"}', values: 1x60}

      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="healthy", type="ControlPlaneInitialized", status="True", reason="Initialized"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="healthy", type="Ready", status="True", reason="AsExpected"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="healthy", type="VersionDrift", status="False", reason="AsExpected"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="healthy", type="NetworkPolicyEnforced", status="False", reason="BridgeDoesNotEnforce"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="healthy", type="KernelIsolated", status="False", reason="SharedKernel"}', values: 1x60}

      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="broken", type="ControlPlaneInitialized", status="True", reason="Initialized"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="broken", type="Ready", status="True", reason="ChildClusterUnreachable"}', values: 0x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="broken", type="ControlPlaneReady", status="Unknown", reason="ChildClusterUnreachable"}', values: 1x60}
      - {series: 'seedbed_nodepool_spec_replicas{namespace="a", name="broken-workers", cluster="broken"}', values: 3x60}
      - {series: 'seedbed_nodepool_status_replicas_ready{namespace="a", name="broken-workers", cluster="broken"}', values: 2x60}
      - {series: 'seedbed_clusterupgrade_status_condition{namespace="a", name="broken-next", cluster="broken", type="Stalled", status="True", reason="PreflightFailed"}', values: 1x60}

      # The same, but paused.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="paused", type="ControlPlaneInitialized", status="True", reason="Initialized"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="paused", type="Ready", status="True", reason="Paused"}', values: 0x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="paused", type="ControlPlaneReady", status="Unknown", reason="ChildClusterUnreachable"}', values: 1x60}
      - {series: 'seedbed_nodepool_spec_replicas{namespace="a", name="paused-workers", cluster="paused"}', values: 3x60}
      - {series: 'seedbed_nodepool_status_replicas_ready{namespace="a", name="paused-workers", cluster="paused"}', values: 2x60}
      - {series: 'seedbed_clusterupgrade_status_condition{namespace="a", name="paused-next", cluster="paused", type="Stalled", status="True", reason="PreflightFailed"}', values: 1x60}

      # The same, but hibernated.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="asleep", type="ControlPlaneInitialized", status="True", reason="Initialized"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="asleep", type="Ready", status="True", reason="Hibernated"}', values: 0x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="asleep", type="ControlPlaneReady", status="False", reason="Hibernated"}', values: 1x60}
      - {series: 'seedbed_nodepool_spec_replicas{namespace="a", name="asleep-workers", cluster="asleep"}', values: 3x60}
      - {series: 'seedbed_nodepool_status_replicas_ready{namespace="a", name="asleep-workers", cluster="asleep"}', values: 0x60}
      - {series: 'seedbed_clusterupgrade_status_condition{namespace="a", name="asleep-next", cluster="asleep", type="Stalled", status="True", reason="PreflightFailed"}', values: 1x60}

      # A user halted a worker.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="rehearsal", type="ControlPlaneInitialized", status="True", reason="Initialized"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="rehearsal", type="Ready", status="True", reason="Halted"}', values: 0x60}
      - {series: 'seedbed_nodepool_spec_replicas{namespace="a", name="rehearsal-workers", cluster="rehearsal"}', values: 3x60}
      - {series: 'seedbed_nodepool_status_replicas_ready{namespace="a", name="rehearsal-workers", cluster="rehearsal"}', values: 2x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="rehearsal", type="AddonsReady", status="False", reason="AddonNotReady"}', values: 1x60}

      # The cluster works, but a chart does not.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="chart", type="Ready", status="True", reason="AsExpected"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="chart", type="AddonsReady", status="False", reason="AddonFailed"}', values: 1x60}

      # An add-on is never installed, because its values are too large.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="oversized", type="Ready", status="True", reason="AsExpected"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="oversized", type="AddonsReady", status="False", reason="InvalidSpec"}', values: 1x60}

      # The upgrade failed. Another namespace has a paused cluster with the same name.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="failed", type="Stalled", status="True", reason="UpgradeFailed"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="failed", type="VersionDrift", status="True", reason="UpgradeFailed"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="b", name="failed", type="Ready", status="True", reason="Paused"}', values: 0x60}
      - {series: 'seedbed_clusterupgrade_status_condition{namespace="a", name="failed-next", cluster="failed", type="Stalled", status="True", reason="RolledBack"}', values: 1x60}
      - {series: 'seedbed_clusterupgrade_status_phase{namespace="a", name="failed-next", cluster="failed", from="v1.35.4", to="v1.36.3", phase="RolledBack"}', values: 1x60}

      # The upgrade failed, and the next one succeeded.
      - {series: 'seedbed_clusterupgrade_status_phase{namespace="a", name="retried-next", cluster="retried", from="v1.35.4", to="v1.36.3", phase="RolledBack"}', values: 1x60}
      - {series: 'seedbed_clusterupgrade_status_phase{namespace="a", name="retried-next-g2", cluster="retried", from="v1.35.4", to="v1.36.3", phase="Done"}', values: 1x60}

      # The user cancelled the upgrade.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="cancelled", type="Stalled", status="True", reason="UpgradeCancelled"}', values: 1x60}
      - {series: 'seedbed_clusterupgrade_status_condition{namespace="a", name="cancelled-next", cluster="cancelled", type="Stalled", status="True", reason="AsExpected"}', values: 0x60}
      - {series: 'seedbed_clusterupgrade_status_phase{namespace="a", name="cancelled-next", cluster="cancelled", from="v1.35.4", to="v1.36.3", phase="Cancelled"}', values: 1x60}

      # A hibernated member of a cluster pool.
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="ci-1a2b3", type="ControlPlaneInitialized", status="True", reason="Initialized"}', values: 1x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="ci-1a2b3", type="Ready", status="True", reason="Hibernated"}', values: 0x60}
      - {series: 'seedbed_devcluster_status_condition{namespace="a", name="ci-1a2b3", type="ControlPlaneReady", status="False", reason="Hibernated"}', values: 1x60}
      - {series: 'seedbed_nodepool_spec_replicas{namespace="a", name="ci-1a2b3-workers", cluster="ci-1a2b3"}', values: 1x60}
      - {series: 'seedbed_nodepool_status_replicas_ready{namespace="a", name="ci-1a2b3-workers", cluster="ci-1a2b3"}', values: 0x60}

      # One claim waits all the time. The other pool always has waiting claims too, but serves each within five minutes.
      - {series: 'seedbed_clusterpool_claims_waiting_since_timestamp_seconds{namespace="a", name="exhausted"}', values: 0x60}
      - {series: 'seedbed_clusterpool_claims_waiting_since_timestamp_seconds{namespace="a", name="busy"}', values: -300+60x60}

      # What the targets of child clusters report.
      - {series: 'seedbed_node_condition{namespace="a", cluster="broken", machine="broken-0", condition="Ready"}', values: 0x60}
      - {series: 'seedbed_node_condition{namespace="a", cluster="rehearsal", machine="rehearsal-0", condition="Ready"}', values: 0x60}
      - {series: 'seedbed_node_condition{namespace="a", cluster="healthy", machine="healthy-0", condition="Ready"}', values: 1x60}
      - {series: 'seedbed_node_condition{namespace="a", cluster="healthy", machine="healthy-0", condition="DiskPressure"}', values: 0x60}
      - {series: 'seedbed_node_condition{namespace="a", cluster="full", machine="full-0", condition="DiskPressure"}', values: 1x60}
      - {series: 'seedbed_etcd_size_bytes{namespace="a", cluster="full"}', values: 90x60}
      - {series: 'seedbed_etcd_quota_bytes{namespace="a", cluster="full"}', values: 100x60}
      - {series: 'seedbed_etcd_size_bytes{namespace="a", cluster="healthy"}', values: 10x60}
      - {series: 'seedbed_etcd_quota_bytes{namespace="a", cluster="healthy"}', values: 100x60}
      - {series: 'seedbed_apiserver_requests_total{namespace="a", cluster="full", code="2xx"}', values: 0+90x60}
      - {series: 'seedbed_apiserver_requests_total{namespace="a", cluster="full", code="5xx"}', values: 0+10x60}
      - {series: 'seedbed_apiserver_requests_total{namespace="a", cluster="healthy", code="2xx"}', values: 0+99x60}
      - {series: 'seedbed_apiserver_requests_total{namespace="a", cluster="healthy", code="5xx"}', values: 0+1x60}
      - {series: 'seedbed_certificate_expiry_timestamp_seconds{namespace="a", cluster="old", certificate="apiserver"}', values: 86400x60}
      - {series: 'seedbed_certificate_expiry_timestamp_seconds{namespace="a", cluster="healthy", certificate="apiserver"}', values: 8640000x60}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing", name=""})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="SeedbedNodeNotReady", cluster="broken"}', value: 1}
          - {labels: '{alertname="SeedbedNodePressure", cluster="full"}', value: 1}
          - {labels: '{alertname="SeedbedEtcdAlmostFull", cluster="full"}', value: 1}
          - {labels: '{alertname="SeedbedApiServerErrors", cluster="full"}', value: 1}
          - {labels: '{alertname="SeedbedCertificateExpires", cluster="old"}', value: 1}
      - expr: count by (alertname, namespace, name) (ALERTS{alertstate="firing", name!=""})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="SeedbedClusterNotReady", namespace="a", name="broken"}', value: 1}
          - {labels: '{alertname="SeedbedControlPlaneUnknown", namespace="a", name="broken"}', value: 1}
          - {labels: '{alertname="SeedbedAddonsNotReady", namespace="a", name="chart"}', value: 1}
          - {labels: '{alertname="SeedbedAddonsNotReady", namespace="a", name="oversized"}', value: 1}
          - {labels: '{alertname="SeedbedPoolShort", namespace="a", name="broken-workers"}', value: 1}
          - {labels: '{alertname="SeedbedClaimsWaiting", namespace="a", name="exhausted"}', value: 1}
          - {labels: '{alertname="SeedbedUpgradeStalled", namespace="a", name="broken-next"}', value: 1}
          - {labels: '{alertname="SeedbedClusterStalled", namespace="a", name="failed"}', value: 1}
          - {labels: '{alertname="SeedbedUpgradeRolledBack", namespace="a", name="failed-next"}', value: 1}
      - expr: count by (name) (ALERTS{alertname="SeedbedClaimsWaiting"})
        eval_time: 15m
        exp_samples: []
      # The panel "Cluster pools: longest wait of a claim".
      - expr: sum by (name) (seedbed:109A)
        eval_time: 1h
        exp_samples:
          - {labels: '{name="exhausted"}', value: 3600}
          - {labels: '{name="busy"}', value: 300}
      # The panel "Clusters: conditions that need attention".
      - expr: count by (name, type) (seedbed:5A)
        eval_time: 1h
        exp_samples:
          - {labels: '{name="broken", type="ControlPlaneReady"}', value: 1}
          - {labels: '{name="paused", type="ControlPlaneReady"}', value: 1}
          - {labels: '{name="failed", type="VersionDrift"}', value: 1}
          - {labels: '{name="rehearsal", type="AddonsReady"}', value: 1}
          - {labels: '{name="chart", type="AddonsReady"}', value: 1}
          - {labels: '{name="oversized", type="AddonsReady"}', value: 1}
