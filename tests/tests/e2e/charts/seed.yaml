# The seed cluster for the charts. Its API server logs each request of the operator. The case fills in the version.
apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata: {name: seed}
spec:
  version: VERSION
  controlPlane: {machine: {cpus: 2, memory: 3Gi, disk: 10Gi}}
  kubeadm:
    patches:
      - target: ClusterConfiguration
        patch: |
          apiServer:
            extraArgs: [{name: audit-policy-file, value: /etc/audit/policy.yaml}, {name: audit-log-path, value: "-"}]
            extraVolumes: [{name: audit, hostPath: /etc/audit, mountPath: /etc/audit, readOnly: true}]
  files:
    - path: /etc/audit/policy.yaml
      content: |
        apiVersion: audit.k8s.io/v1
        kind: Policy
        omitStages: [RequestReceived]
        rules: [{level: Metadata, users: ["system:serviceaccount:seedbed-system:seedbed-operator"]}]
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: seed-workers}
spec: {clusterRef: {name: seed}, replicas: 1, machine: {cpus: 2, memory: 2Gi, disk: 10Gi}}
