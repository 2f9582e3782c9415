# A cluster whose certificates, also those of the kubelets, are valid for ten minutes. The case fills in the version.
apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata: {name: old}
spec:
  version: $VERSION
  upgrade: {soak: 1s}
  kubeadm:
    patches:
      - target: ClusterConfiguration
        patch: '{certificateValidityPeriod: 10m, controllerManager: {extraArgs: [{name: cluster-signing-duration, value: 10m}]}}'
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: old-workers}
spec: {clusterRef: {name: old}, replicas: 1}
