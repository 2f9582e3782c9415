# A pod with a volume on the worker. It is not in Git, so only a restore can bring it back.
apiVersion: v1
kind: PersistentVolume
metadata: {name: rows}
spec:
  capacity: {storage: 100Mi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: /var/lib/rows, type: DirectoryOrCreate}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [dev-workers-0]}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: rows}
spec:
  storageClassName: ""
  volumeName: rows
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 100Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: rows}
spec:
  selector: {matchLabels: {app: rows}}
  template:
    metadata: {labels: {app: rows}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 0}
      containers:
        - name: rows
          image: registry.seedbed.invalid/seedbed/addons:v1
          command: [busybox, sleep, infinity]
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: rows}}
