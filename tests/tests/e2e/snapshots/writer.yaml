# A pod that writes numbered rows to a volume, and then the same numbers to the API. It serves the volume at a LoadBalancer and an Ingress.
apiVersion: v1
kind: Namespace
metadata: {name: rows}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: writer, namespace: rows}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: default, namespace: rows}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: rows, namespace: rows}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 100Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: writer, namespace: rows}
spec:
  selector: {matchLabels: {app: writer}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 0}
      containers:
        - name: writer
          image: registry.seedbed.invalid/seedbed/addons:v1
          command:
            - busybox
            - sh
            - -c
            - |
              busybox httpd -p 8080 -h /data
              # Each start records what it finds before it writes.
              until api=$(/node/kubectl get configmaps --selector row --output name); do busybox sleep 1; done
              busybox touch /data/rows
              row=$(busybox wc -l </data/rows)
              echo "$row $(echo "$api" | busybox grep -c row-)" >/data/found
              while true; do
                row=$((row + 1))
                echo "$row" >>/data/rows && busybox sync /data/rows
                until echo "{apiVersion: v1, kind: ConfigMap, metadata: {name: row-$row, labels: {row: ''}}}" | busybox sed 's/^/---\n/' |
                  /node/kubectl apply --server-side --validate=false --filename - >/dev/null; do busybox sleep 1; done
                busybox sleep 1
              done
          env: [{name: HOME, value: /tmp}]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: kubectl, mountPath: /node/kubectl}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: rows}}
        - {name: kubectl, hostPath: {path: /usr/bin/kubectl}}
---
apiVersion: v1
kind: Service
metadata: {name: writer, namespace: rows}
spec:
  type: LoadBalancer
  selector: {app: writer}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: writer, namespace: rows}
spec:
  tls: [{hosts: [rows.demo.default.seedbed.test]}]
  rules:
    - host: rows.demo.default.seedbed.test
      http:
        paths: [{path: /, pathType: Prefix, backend: {service: {name: writer, port: {name: http}}}}]
