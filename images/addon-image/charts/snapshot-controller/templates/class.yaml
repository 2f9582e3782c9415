# Each driver has its own default class, so this one does not affect other drivers.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: seedbed
  annotations:
    snapshot.storage.kubernetes.io/is-default-class: "true"
driver: csi.seedbed.dev
deletionPolicy: Delete
