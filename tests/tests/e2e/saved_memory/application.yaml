# A web server whose page exists only in memory, and differs after each start of the container.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 32Mi}}
---
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: web
      image: registry.seedbed.invalid/seedbed/seedbed-csi:v1
      command: [busybox, sh, -c, "cat /proc/sys/kernel/random/uuid >/dev/shm/index.html && exec busybox httpd -f -p 8080 -h /dev/shm"]
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 8080, nodePort: 30080}]
