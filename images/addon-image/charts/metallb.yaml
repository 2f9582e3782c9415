# The nodes of a cluster share a network, so that Seedbed needs no BGP.
frrk8s: {enabled: false}
# The programs start within a second, and the chart's probes would notice that only after 10 to 20 seconds. On emulated processors they
# need minutes, and the chart's probes would restart them for ever.
controller:
  readinessProbe: &readiness {initialDelaySeconds: 1, periodSeconds: 3, timeoutSeconds: 10, failureThreshold: 10}
  livenessProbe: &liveness {timeoutSeconds: 10, failureThreshold: 30}
speaker:
  readinessProbe: *readiness
  livenessProbe: *liveness
  frr: {enabled: false}
  # kubeadm excludes control planes from load balancers. A small cluster may have no other node, or lose its only worker.
  ignoreExcludeLB: true
