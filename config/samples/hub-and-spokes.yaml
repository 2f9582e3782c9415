# A hub cluster that is peered with spoke clusters. The hub and each spoke can reach each other, but the spokes cannot reach one another.
# Because the clusters have different pod CIDRs, peers can also reach each other's pods.
apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata: {name: hub, namespace: default}
spec:
  version: v1.35.4
  hostRef: {name: local}
  controlPlane: {nodeTaints: []}
  network:
    podCIDR: 10.240.0.0/16
    peers: [{name: east}, {name: west}]
---
apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata: {name: east, namespace: default}
spec:
  version: v1.35.4
  hostRef: {name: local}
  controlPlane: {nodeTaints: []}
  network:
    podCIDR: 10.241.0.0/16
    peers: [{name: hub}]
---
apiVersion: seedbed.dev/v1alpha1
kind: DevCluster
metadata: {name: west, namespace: default}
spec:
  version: v1.35.4
  hostRef: {name: local}
  controlPlane: {nodeTaints: []}
  network:
    podCIDR: 10.242.0.0/16
    peers: [{name: hub}]
