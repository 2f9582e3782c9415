image:
  # Required, because no image is published. `make dist` builds one; see docs/guides/seed-cluster.md.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# With more than one, leader election chooses the active one.
replicas: 1

libvirt:
  # Name of a Secret with the keys ca.crt, tls.crt and tls.key, for hosts with qemu+tls:// URIs.
  tlsSecret: ""
  # Name of a Secret with the keys id (a private key) and known_hosts, for hosts with qemu+ssh:// URIs.
  sshSecret: ""

argocd:
  # The namespace of an Argo CD in the seed cluster. The operator registers every Ready cluster with it.
  namespace: ""

log:
  # Log format: text or json.
  format: json
  # Log filter in the format of RUST_LOG, such as info,seedbed_operator=debug.
  filter: ""

# Maximum number of concurrent reconciles per kind.
concurrency: 16

# docs/reference/measurements.md has the memory that the operator uses with 1000 clusters.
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
  # More labels for the ServiceMonitor. By default, kube-prometheus-stack ignores one without `release: NAME-OF-ITS-HELM-RELEASE`.
  serviceMonitorLabels: {}
