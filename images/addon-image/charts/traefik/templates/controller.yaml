apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik, namespace: {{ .Release.Namespace }}}
spec:
  replicas: {{ .Values.replicas }}
  selector: {matchLabels: {app.kubernetes.io/name: traefik}}
  template:
    metadata: {labels: {app.kubernetes.io/name: traefik}}
    spec:
      serviceAccountName: traefik
      containers:
        - name: traefik
          image: docker.io/library/traefik:{{ .Values.version }}
          args:
            - --entrypoints.web.address=:8000
            - --entrypoints.websecure.address=:8443
            - --entrypoints.websecure.http.tls=true
            - --entrypoints.traefik.address=:9000
            - --ping=true
            - --providers.kubernetescrd
            - --providers.kubernetesingress
            - --providers.kubernetesingress.ingressendpoint.publishedservice={{ .Release.Namespace }}/traefik
            - --providers.kubernetesgateway
            - --providers.kubernetesgateway.statusaddress.service.namespace={{ .Release.Namespace }}
            - --providers.kubernetesgateway.statusaddress.service.name=traefik
            - --global.checknewversion=false
            {{- range .Values.arguments }}
            - {{ . | quote }}
            {{- end }}
          ports:
            - {name: web, containerPort: 8000}
            - {name: websecure, containerPort: 8443}
          readinessProbe: {httpGet: {path: /ping, port: 9000}, periodSeconds: 2, timeoutSeconds: 10}
          # On emulated processors, Traefik needs minutes to start.
          livenessProbe: {httpGet: {path: /ping, port: 9000}, timeoutSeconds: 10, failureThreshold: 30}
          resources: {{ .Values.resources | toJson }}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: traefik
  namespace: {{ .Release.Namespace }}
  annotations: {metallb.io/loadBalancerIPs: {{ .Values.address }}}
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: traefik}
  ports:
    - {name: web, port: 80, targetPort: web}
    - {name: websecure, port: 443, targetPort: websecure}
