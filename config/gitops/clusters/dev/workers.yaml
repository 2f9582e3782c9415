apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: dev-workers
spec:
  clusterRef: {name: dev}
  replicas: 1
  machine: {cpus: 2, memory: 2Gi, disk: 20Gi}
