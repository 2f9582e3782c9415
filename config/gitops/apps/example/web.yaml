apiVersion: v1
kind: ConfigMap
metadata:
  name: example
data:
  index.html: |
    Hello from Git
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: example
spec:
  selector:
    matchLabels: {app: example}
  template:
    metadata:
      labels: {app: example}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: web
          # Seedbed provides this image for its add-ons, so the example needs no internet.
          image: registry.seedbed.invalid/seedbed/addons:v1
          # As process 1, the server would ignore the request to stop.
          command: [busybox, sh, -c, "trap exit TERM; busybox httpd -f -p 8080 -h /site & wait"]
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /, port: http}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: site, mountPath: /site}
      volumes:
        - name: site
          configMap: {name: example}
---
apiVersion: v1
kind: Service
metadata:
  name: example
spec:
  selector: {app: example}
  ports:
    - {name: http, port: 80, targetPort: http}
