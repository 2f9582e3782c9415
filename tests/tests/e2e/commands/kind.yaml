kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
  - role: control-plane
    labels: {edge: "yes"}
    extraMounts: [{hostPath: POLICY_FILE, containerPath: /etc/audit/policy.yaml}]
    kubeadmConfigPatches:
      - |
        kind: ClusterConfiguration
        apiServer:
          extraArgs: {audit-policy-file: /etc/audit/policy.yaml, audit-log-path: "-"}
          extraVolumes: [{name: audit, hostPath: /etc/audit, mountPath: /etc/audit}]
