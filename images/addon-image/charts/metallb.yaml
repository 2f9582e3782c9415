# The nodes of a cluster share a network, so that Seedbed needs no BGP.
frrk8s: {enabled: false}
speaker:
  frr: {enabled: false}
  # kubeadm excludes control planes from load balancers. A small cluster may have no other node, or lose its only worker.
  ignoreExcludeLB: true
