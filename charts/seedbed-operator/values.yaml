image:
  # Required, because no image is published. `make dist` builds one; see docs/guides/seed-cluster.md.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of operator replicas. With more than one, leader election chooses the active replica.
replicas: 1

libvirt:
  # Name of a Secret with the keys ca.crt, tls.crt and tls.key, for hosts with qemu+tls:// URIs.
  tlsSecret: ""
  # Name of a Secret with the keys id (a private key) and known_hosts, for hosts with qemu+ssh:// URIs.
  sshSecret: ""

argocd:
  # The namespace in which Argo CD runs in the seed cluster. If set, the operator registers every Ready cluster with Argo CD.
  namespace: ""

log:
  # Log format: text or json.
  format: json
  # Log filter in the format of RUST_LOG, such as info,seedbed_operator=debug.
  filter: ""

# Maximum number of concurrent reconciles per kind.
concurrency: 16

# docs/reference/measurements.md shows how much memory the operator uses with 1000 clusters.
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}

nodeSelector: {}
tolerations: []
affinity: {}
podAnnotations: {}

metrics:
  # Create a ServiceMonitor (needs the Prometheus operator).
  serviceMonitor: false
  # Additional labels for the ServiceMonitor. By default, kube-prometheus-stack only selects ServiceMonitors with the label
  # `release: NAME-OF-ITS-HELM-RELEASE`.
  serviceMonitorLabels: {}
