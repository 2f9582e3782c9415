# A pod with a volume. It uses an image that the nodes have already, whose version the case fills in.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: data}
spec:
  selector: {matchLabels: {app: data}}
  template:
    metadata: {labels: {app: data}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
        - name: main
          image: "registry.k8s.io/kube-proxy:VERSION"
          command: [busybox, sleep, infinity]
          volumeMounts: [{name: data, mountPath: /data}]
