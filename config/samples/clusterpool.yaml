# Keeps two clusters ready for claims: one runs, and the other hibernates. clusterclaim.yaml takes one of them.
apiVersion: seedbed.dev/v1alpha1
kind: ClusterPool
metadata: {name: ci, namespace: default}
spec:
  size: 2
  running: 1
  maxSize: 4   # including the claimed clusters
  template:    # or, for clones of a snapshot: snapshotRef: {name: platform}
    spec:
      version: v1.35.4
      addons:
        - name: local-path-provisioner
    nodePools:
      workers:
        replicas: 1
        machine: {cpus: 2, memory: 2Gi, disk: 20Gi}
