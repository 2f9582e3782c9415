{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
    - name: writer
      image: registry.seedbed.invalid/seedbed/addons:v1
      command: [busybox, sh, -c, "echo kept >/data/file && busybox sleep 9999"]
      volumeMounts: [{name: data, mountPath: /data}]
