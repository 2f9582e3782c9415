apiVersion: v1
kind: ConfigMap
metadata: {name: pebble}
data:
  follow-restarts: {{ .Files.Get "follow-restarts" | toJson }}
  config.json: |
    {"pebble": {
      "listenAddress": ":14000", "managementListenAddress": "127.0.0.1:15000", "certificate": "/tls/tls.crt", "privateKey": "/tls/tls.key",
      "httpPort": 80, "tlsPort": 443, "keyAlgorithm": "ecdsa", "retryAfter": {"authz": 1, "order": 1},
      "profiles": {"default": {"description": "default", "validityPeriod": {{ int64 .Values.validitySeconds }} }}
    }}
---
# follow-restarts writes its data.
apiVersion: v1
kind: ConfigMap
metadata: {name: acme-ca}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: pebble}
spec:
  # Two pods would not know each other's accounts.
  strategy: {type: Recreate}
  selector: {matchLabels: {app.kubernetes.io/name: pebble}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: pebble}
      # Pebble reads its configuration only when it starts.
      annotations: {seedbed.dev/validity-seconds: "{{ int64 .Values.validitySeconds }}"}
    spec:
      serviceAccountName: pebble
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: pebble
          image: ghcr.io/letsencrypt/pebble:{{ trimPrefix "v" .Chart.AppVersion }}
          args: [-config, /config/config.json]
          env:
            # By default, Pebble tests clients with random delays and rejections, and skips half of the repeated challenges.
            - {name: PEBBLE_VA_NOSLEEP, value: "1"}
            - {name: PEBBLE_WFE_NONCEREJECT, value: "0"}
            - {name: PEBBLE_AUTHZREUSE, value: "0"}
          securityContext: &restricted {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: &mounts [{name: config, mountPath: /config}, {name: tls, mountPath: /tls}]
        - name: follow-restarts
          image: registry.seedbed.invalid/seedbed/addons:v1
          command: [/bin/sh, /config/follow-restarts, {{ quote .Release.Namespace }}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 1, timeoutSeconds: 10}
          securityContext: *restricted
          volumeMounts: *mounts
      volumes:
        - {name: config, configMap: {name: pebble}}
        - {name: tls, secret: {secretName: pebble}}
---
apiVersion: v1
kind: Service
metadata: {name: pebble}
spec:
  selector: {app.kubernetes.io/name: pebble}
  ports: [{name: acme, port: 443, targetPort: 14000}]
