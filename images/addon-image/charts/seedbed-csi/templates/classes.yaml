apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.seedbed.dev
spec:
  attachRequired: true
  fsGroupPolicy: File
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: seedbed
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ .Values.defaultClass | quote }}
provisioner: csi.seedbed.dev
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: seedbed-shared
provisioner: csi.seedbed.dev
parameters:
  shared: "true"
allowVolumeExpansion: true
volumeBindingMode: Immediate
