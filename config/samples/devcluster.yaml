apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata: {name: demo, namespace: default}
spec:
  version: v1.35.4
  hostRef: {name: local}
  controlPlane:
    replicas: 1
    machine: {cpus: 2, memory: 3Gi, disk: 20Gi}
  addons:
    - name: metallb                   # addresses for Services of type LoadBalancer
    - name: local-path-provisioner    # volumes on the nodes' disks
    - name: metrics-server            # kubectl top, and autoscalers
    - name: traefik                   # Ingresses: https://NAME.demo.default.seedbed.test
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: demo-workers, namespace: default}
spec:
  clusterRef: {name: demo}
  replicas: 1
  machine: {cpus: 2, memory: 2Gi, disk: 20Gi}
