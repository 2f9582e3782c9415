# The nodes of a cluster share a network, so that Seedbed needs no BGP.
frrk8s: {enabled: false}
# The programs start within a second. With the chart's probes, they would be Ready only after 10 to 20 seconds.
controller:
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 3, failureThreshold: 10}
speaker:
  readinessProbe: {initialDelaySeconds: 1, periodSeconds: 3, failureThreshold: 10}
  frr: {enabled: false}
  # kubeadm excludes control planes from load balancers. A small cluster may have no other node, or lose its only worker.
  ignoreExcludeLB: true
