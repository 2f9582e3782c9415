# Offers the raw disk `data` of the worker demo-disks-0 to one pod. Apply it to a child cluster.
apiVersion: v1
kind: PersistentVolume
metadata: {name: demo-disks-0-data}
spec:
  capacity: {storage: 10Gi}
  volumeMode: Block
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  local: {path: /dev/disk/by-id/virtio-data}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions:
            - {key: kubernetes.io/hostname, operator: In, values: [demo-disks-0]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: raw-disk}
spec:
  volumeMode: Block
  accessModes: [ReadWriteOnce]
  storageClassName: ""          # a volume that exists, and none of the default class
  volumeName: demo-disks-0-data
  resources: {requests: {storage: 10Gi}}
