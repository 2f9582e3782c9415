# The spokes reach the hub, and the hub reaches them, but they do not reach each other. With different pod CIDRs, that includes the pods.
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
