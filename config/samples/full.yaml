# A cluster with most settings. All fields that are not in devcluster.yaml are optional. docs/reference/api.md explains them.
apiVersion: v1
kind: Secret
metadata: {name: full-example, namespace: default}
stringData:
  token: example
---
apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata: {name: full, namespace: default}
spec:
  version: v1.35.4
  hostRef: {name: local}
  controlPlane:
    replicas: 1
    machine: {cpus: 2, memory: 3Gi, disk: 20Gi}
    nodeLabels: {example.com/tier: control}
    nodeTaints: []              # workloads may run on the control plane
  network:
    podCIDR: 10.100.0.0/16
    serviceCIDR: 10.101.0.0/20
    dnsDomain: dev.internal
  cni: {type: Bridge}
  apiServer:
    extraSANs: [full.example.com, 192.0.2.10]
  kubeadm:
    patches:
      - target: ClusterConfiguration
        patch: |
          apiServer:
            extraArgs:
              - {name: event-ttl, value: 2h}
      - target: KubeletConfiguration
        patch: |
          maxPods: 60
      - target: KubeProxyConfiguration
        type: JSON6902
        patch: |
          - {op: replace, path: /mode, value: iptables}
  containerd:
    registryMirrors:
      - registry: docker.io
        endpoints: ["https://mirror.example.com"]
  files:
    - path: /etc/motd
      content: |
        a development cluster
    - path: /etc/sysctl.d/90-example.conf
      content: |
        vm.max_map_count = 262144
    - path: /etc/example/token
      permissions: "0600"
      contentFrom: {name: full-example, key: token}
  preKubeadmCommands: ["mkdir -p /var/lib/example"]
  postKubeadmCommands: ["touch /var/lib/example/ready"]
  paused: false
  deletionPolicy: Snapshot
  finalSnapshot: {expireAfter: 168h}
  upgrade:                      # upgrades wait before the Commit step, unless their version is approved
    approval: Manual
    approvedVersion: v1.35.4
  upgradeHistoryLimit: 3
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: full-workers, namespace: default}
spec:
  clusterRef: {name: full}
  replicas: 2
  machine: {cpus: 2, memory: 2Gi, disk: 20Gi}
  nodeLabels: {example.com/tier: general}
  holdVersion: false
  upgradeStrategy: InPlace
  strategy: {maxSurge: 0, maxUnavailable: 1}
  drainTimeoutSeconds: 120
