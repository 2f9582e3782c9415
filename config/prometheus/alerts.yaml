# docs/reference/runbook.md has a section for each alert. The external label `seedbed_runbook` of Prometheus is the URL of that page.
# States that a user requested cause no alert: paused and hibernated clusters, halted, suspended or isolated machines, and canceled upgrades.
# The exception is a loss of etcd's quorum, which causes an alert even if a user stopped the machines.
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
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedclusterstalled'
        - alert: SeedbedClusterNotReady
          expr: |
            max by (namespace, name) (seedbed_devcluster_status_condition{type="ControlPlaneInitialized", status="True"}) == 1
            and max by (namespace, name) (seedbed_devcluster_status_condition{type="Ready", status="True", reason!~"Paused|Halted|Suspended|Isolated|Hibernating|Hibernated|Waking"}) == 0
            unless max by (namespace, name) (seedbed_devcluster_status_condition{type="Stalled", status="True"}) == 1
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: DevCluster {{ $labels.namespace }}/{{ $labels.name }} is no longer Ready
            description: The cluster has not been Ready for 30 minutes. The message of its Ready condition names the cause.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedclusternotready'
        - alert: SeedbedControlPlaneUnknown
          expr: |
            max by (namespace, name) (seedbed_devcluster_status_condition{type="ControlPlaneReady", status="Unknown"}) == 1
            unless on (namespace, name) seedbed_devcluster_status_condition{type="Ready", reason=~"Paused|Hibernating|Hibernated|Waking"}
          for: 10m
          labels: {severity: critical}
          annotations:
            summary: The API server of DevCluster {{ $labels.namespace }}/{{ $labels.name }} is unreachable
            description: The state of its nodes is unknown. The operator changes nothing until the API server responds.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedcontrolplaneunknown'
        - alert: SeedbedAddonsNotReady
          expr: |
            max by (namespace, name) (seedbed_devcluster_status_condition{type="AddonsReady", status="False", reason=~"AddonFailed|AddonNotReady|InvalidSpec"}) == 1
            and max by (namespace, name) (seedbed_devcluster_status_condition{type="Ready", status="True"}) == 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: An add-on of DevCluster {{ $labels.namespace }}/{{ $labels.name }} does not work
            description: Helm has failed, the values of the add-on are too large, or its pods are not Ready. The message of the AddonsReady condition names the cause.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedaddonsnotready'
        - alert: SeedbedPoolShort
          expr: |
            max by (namespace, name, cluster) (seedbed_nodepool_status_replicas_ready < seedbed_nodepool_spec_replicas)
            unless on (namespace, cluster)
            label_replace(seedbed_devcluster_status_condition{type="Ready", reason=~"Paused|Halted|Suspended|Isolated|Hibernating|Hibernated|Waking"}, "cluster", "$1", "name", "(.+)")
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: NodePool {{ $labels.namespace }}/{{ $labels.name }} has only {{ $value }} Ready workers
            description: "`kubectl --context seed get devmachines -n {{ $labels.namespace }} -l seedbed.dev/pool={{ $labels.name }} -o wide` shows the reason for each machine."
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedpoolshort'
        - alert: SeedbedClaimsWaiting
          expr: time() - min by (namespace, name) (seedbed_clusterpool_claims_waiting_since_timestamp_seconds) > 15 * 60
          labels: {severity: warning}
          annotations:
            summary: A claim has waited {{ $value | humanizeDuration }} for a cluster of ClusterPool {{ $labels.namespace }}/{{ $labels.name }}
            description: "`kubectl --context seed get clusterpools,clusterclaims -n {{ $labels.namespace }} -o wide` shows the reason for each claim."
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedclaimswaiting'
        - alert: SeedbedUpgradeStalled
          expr: |
            max by (namespace, name, cluster) (seedbed_clusterupgrade_status_condition{type="Stalled", status="True", reason!~"RolledBack|RestoredFromSnapshot"}) == 1
            unless on (namespace, cluster)
            label_replace(seedbed_devcluster_status_condition{type="Ready", reason=~"Paused|Hibernating|Hibernated|Waking"}, "cluster", "$1", "name", "(.+)")
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: ClusterUpgrade {{ $labels.namespace }}/{{ $labels.name }} of {{ $labels.cluster }} needs your attention
            description: The operator cannot continue by itself. `kubectl --context seed describe clusterupgrade {{ $labels.name }} -n {{ $labels.namespace }}` shows the step and the reason.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedupgradestalled'
        - alert: SeedbedUpgradeRolledBack
          expr: |
            max by (namespace, name, cluster, to) (seedbed_clusterupgrade_status_phase{phase="RolledBack"}) == 1
            unless on (namespace, cluster, to) seedbed_clusterupgrade_status_phase{phase="Done"}
          labels: {severity: info}
          annotations:
            summary: ClusterUpgrade {{ $labels.namespace }}/{{ $labels.name }} failed, and {{ $labels.cluster }} was rolled back to the old version
            description: The message of its Succeeded condition names the cause. To try again, delete the ClusterUpgrade or change spec.version of the cluster. The alert resolves when the ClusterUpgrade is deleted, or when another upgrade to the same version completes.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedupgraderolledback'
    # These need the targets of child clusters.
    - name: seedbed.health
      rules:
        - alert: SeedbedNodeNotReady
          expr: |
            max by (namespace, cluster, machine) (seedbed_node_condition{condition="Ready"}) == 0
            unless on (namespace, cluster)
            label_replace(seedbed_devcluster_status_condition{type="Ready", reason=~"Paused|Halted|Suspended|Isolated|Hibernating|Hibernated|Waking"}, "cluster", "$1", "name", "(.+)")
          for: 3m
          labels: {severity: warning}
          annotations:
            summary: Node {{ $labels.machine }} of {{ $labels.namespace }}/{{ $labels.cluster }} is not Ready
            description: "`kubectl --context seed describe devmachine {{ $labels.machine }} -n {{ $labels.namespace }}` shows the reason."
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbednodenotready'
        - alert: SeedbedNodePressure
          expr: max by (namespace, cluster, machine, condition) (seedbed_node_condition{condition=~".+Pressure"}) == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: Node {{ $labels.machine }} of {{ $labels.namespace }}/{{ $labels.cluster }} has {{ $labels.condition }}
            description: The kubelet evicts pods, and no new pods are scheduled on the node.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbednodepressure'
        - alert: SeedbedApiServerErrors
          expr: |
            sum by (namespace, cluster) (rate(seedbed_apiserver_requests_total{code="5xx"}[5m]))
            / sum by (namespace, cluster) (rate(seedbed_apiserver_requests_total[5m])) > 0.05
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.namespace }}/{{ $labels.cluster }} fail"
            description: The cluster's API server responds with server errors (5xx).
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedapiservererrors'
        - alert: SeedbedEtcdAlmostFull
          expr: max by (namespace, cluster) (seedbed_etcd_size_bytes / seedbed_etcd_quota_bytes) > 0.8
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: etcd of {{ $labels.namespace }}/{{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its quota
            description: When etcd reaches its quota, the cluster rejects all writes.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedetcdalmostfull'
        - alert: SeedbedCertificateExpires
          expr: min by (namespace, cluster, certificate) (seedbed_certificate_expiry_timestamp_seconds{certificate!="kubelet"}) - time() < 30 * 86400
          labels: {severity: warning}
          annotations:
            summary: The certificate {{ $labels.certificate }} of {{ $labels.namespace }}/{{ $labels.cluster }} expires in {{ $value | humanizeDuration }}
            description: After the certificate expires, clients cannot connect to the component.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedcertificateexpires'
    - name: seedbed.hosts
      rules:
        - alert: SeedbedHostCallsFail
          expr: sum by (operation) (rate(seedbed_host_calls_total{result=~"unavailable|timed_out|busy"}[10m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Calls to hypervisor hosts fail ({{ $labels.operation }})
            description: A host is unreachable, or calls to it time out. `kubectl --context seed get hypervisorhosts -o wide` shows which one.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedhostcallsfail'
        - alert: SeedbedOrphans
          expr: max by (name) (seedbed_hypervisorhost_orphans) > 0
          for: 2h
          labels: {severity: info}
          annotations:
            summary: "{{ $value }} orphaned machines or networks on host {{ $labels.name }}"
            description: Their DevCluster no longer exists. status.orphans of the HypervisorHost lists them, and spec.orphanPolicy decides whether the operator deletes them.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedorphans'
    - name: seedbed.operator
      rules:
        - alert: SeedbedOperatorAbsent
          expr: absent(seedbed_build_info)
          for: 10m
          labels: {severity: critical}
          annotations:
            summary: No Seedbed operator reports metrics
            description: The clusters continue to run, but nothing manages them.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedoperatorabsent'
        - alert: SeedbedReconcileErrors
          expr: sum by (controller, category) (rate(seedbed_reconcile_errors_total{category!~"conflict|gone"}[15m])) > 0.05
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: Reconciles of controller {{ $labels.controller }} keep failing ({{ $labels.category }})
            description: See the events with the reason StepFailed and the operator's log.
            runbook_url: '{{ or $externalLabels.seedbed_runbook "docs/reference/runbook.md" }}#seedbedreconcileerrors'
