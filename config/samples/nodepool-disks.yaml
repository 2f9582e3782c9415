# A pool for the cluster in devcluster.yaml whose worker has a raw disk, /dev/disk/by-id/virtio-data. docs/samples/raw-disk.yaml uses the disk.
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: demo-disks, namespace: default}
spec:
  clusterRef: {name: demo}
  replicas: 1
  machine:
    cpus: 2
    memory: 2Gi
    disk: 20Gi
    extraDisks:
      - {name: data, size: 10Gi}
