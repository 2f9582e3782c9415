# kubeadm gives kubelets certificates that they signed themselves.
args: [--kubelet-insecure-tls]
# It is Ready after its second scrape. The chart's probe would notice that up to 15 seconds later.
readinessProbe: {initialDelaySeconds: 5, periodSeconds: 3, failureThreshold: 10}
