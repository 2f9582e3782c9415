# kubeadm gives kubelets certificates that they signed themselves.
args: [--kubelet-insecure-tls]
# It is Ready after its second scrape. The chart's probe would notice that up to 15 seconds later.
readinessProbe: {initialDelaySeconds: 5, periodSeconds: 3, timeoutSeconds: 10, failureThreshold: 10}
# On emulated CPUs it needs minutes to start, and the chart's probe would restart it after 30 seconds.
livenessProbe: {timeoutSeconds: 10, failureThreshold: 30}
