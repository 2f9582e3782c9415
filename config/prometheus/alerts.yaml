# docs/troubleshooting.md describes how to fix the cause of each alert. What a user wanted causes no alert: paused clusters, halted,
# suspended or isolated machines, and cancelled upgrades. Only if etcd loses its quorum does an outage count, whoever caused it.
# alerts_test.yaml tests the rules.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: seedbed
  labels:
    app.kubernetes.io/name: seedbed-operator
    app.kubernetes.io/part-of: seedbed
spec:
  groups:
    - name: seedbed.clusters
      rules:
        - alert: SeedbedClusterStalled
          expr: max by (namespace, name) (seedbed_devcluster_status_condition{type="Stalled", status="True", reason!="UpgradeCancelled"}) == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: DevCluster {{ $labels.namespace }}/{{ $labels.name }} needs your attention
            description: The operator cannot continue by itself. `kubectl --context seed describe devcluster {{ $labels.name }} -n {{ $labels.namespace }}` shows the reason and what to do.
        - alert: SeedbedClusterNotReady
          expr: |
            max by (namespace, name) (seedbed_devcluster_status_condition{type="ControlPlaneInitialized", status="True"}) == 1
            and max by (namespace, name) (seedbed_devcluster_status_condition{type="Ready", status="True", reason!~"Paused|Halted|Suspended|Isolated"}) == 0
            unless max by (namespace, name) (seedbed_devcluster_status_condition{type="Stalled", status="True"}) == 1
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: DevCluster {{ $labels.namespace }}/{{ $labels.name }} is no longer Ready
            description: The cluster has not been Ready for 30 minutes. The message of its condition Ready names the cause.
        - alert: SeedbedControlPlaneUnknown
          expr: |
            max by (namespace, name) (seedbed_devcluster_status_condition{type="ControlPlaneReady", status="Unknown"}) == 1
            unless on (namespace, name) seedbed_devcluster_status_condition{type="Ready", reason="Paused"}
          for: 10m
          labels: {severity: critical}
          annotations:
            summary: The API server of DevCluster {{ $labels.namespace }}/{{ $labels.name }} is unreachable
            description: The state of its nodes is unknown. The operator changes nothing until the API server answers.
        - alert: SeedbedAddonsNotReady
          expr: |
            max by (namespace, name) (seedbed_devcluster_status_condition{type="AddonsReady", status="False", reason=~"AddonFailed|AddonNotReady"}) == 1
            and max by (namespace, name) (seedbed_devcluster_status_condition{type="Ready", status="True"}) == 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: An add-on of DevCluster {{ $labels.namespace }}/{{ $labels.name }} does not work
            description: Helm has failed, or pods of the add-on are not Ready. The message of the condition AddonsReady names the cause.
        - alert: SeedbedPoolShort
          expr: |
            max by (namespace, name, cluster) (seedbed_nodepool_status_replicas_ready < seedbed_nodepool_spec_replicas)
            unless on (namespace, cluster)
            label_replace(seedbed_devcluster_status_condition{type="Ready", reason=~"Paused|Halted|Suspended|Isolated"}, "cluster", "$1", "name", "(.+)")
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: NodePool {{ $labels.namespace }}/{{ $labels.name }} has only {{ $value }} Ready workers
            description: "`kubectl --context seed get devmachines -n {{ $labels.namespace }} -l seedbed.dev/pool={{ $labels.name }} -o wide` shows the reason for each machine."
        - alert: SeedbedUpgradeStalled
          expr: |
            max by (namespace, name, cluster) (seedbed_clusterupgrade_status_condition{type="Stalled", status="True", reason!~"RolledBack|RestoredFromSnapshot"}) == 1
            unless on (namespace, cluster)
            label_replace(seedbed_devcluster_status_condition{type="Ready", reason="Paused"}, "cluster", "$1", "name", "(.+)")
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: ClusterUpgrade {{ $labels.namespace }}/{{ $labels.name }} of {{ $labels.cluster }} needs your attention
            description: The operator cannot continue by itself. `kubectl --context seed describe clusterupgrade {{ $labels.name }} -n {{ $labels.namespace }}` shows the step and the reason.
        - alert: SeedbedUpgradeRolledBack
          expr: |
            max by (namespace, name, cluster, to) (seedbed_clusterupgrade_status_phase{phase="RolledBack"}) == 1
            unless on (namespace, cluster, to) seedbed_clusterupgrade_status_phase{phase="Done"}
          labels: {severity: info}
          annotations:
            summary: ClusterUpgrade {{ $labels.namespace }}/{{ $labels.name }} failed, and {{ $labels.cluster }} was rolled back to the old version
            description: The message of its condition Succeeded names the cause. To try again, delete the ClusterUpgrade or change spec.version of the cluster. The alert ends when the ClusterUpgrade is deleted, or when another one to the same version is complete.
    - name: seedbed.hosts
      rules:
        - alert: SeedbedHostCallsFail
          expr: sum by (operation) (rate(seedbed_host_calls_total{result=~"unavailable|timed_out|busy"}[10m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Calls to hypervisor hosts fail ({{ $labels.operation }})
            description: A host does not answer, or not in time. `kubectl --context seed get hypervisorhosts -o wide` shows which one.
        - alert: SeedbedOrphans
          expr: max by (name) (seedbed_hypervisorhost_orphans) > 0
          for: 2h
          labels: {severity: info}
          annotations:
            summary: "{{ $value }} orphaned machines or networks on host {{ $labels.name }}"
            description: Their DevCluster no longer exists. status.orphans of the HypervisorHost lists them, and spec.orphanPolicy decides whether the operator deletes them.
    - name: seedbed.operator
      rules:
        - alert: SeedbedOperatorAbsent
          expr: absent(seedbed_build_info)
          for: 10m
          labels: {severity: critical}
          annotations:
            summary: No Seedbed operator reports metrics
            description: The clusters continue to run, but nothing manages them.
        - alert: SeedbedReconcileErrors
          expr: sum by (controller, category) (rate(seedbed_reconcile_errors_total{category!~"conflict|gone"}[15m])) > 0.05
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: Reconciles of controller {{ $labels.controller }} keep failing ({{ $labels.category }})
            description: See the events with the reason StepFailed and the operator's log.
