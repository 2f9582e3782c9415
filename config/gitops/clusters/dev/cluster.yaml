apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata:
  name: dev
  labels:
    example: enabled
spec:
  version: v1.35.4
  controlPlane:
    replicas: 1
    machine: {cpus: 2, memory: 3Gi, disk: 20Gi}
