# kubeadm gives kubelets certificates that they signed themselves.
args: [--kubelet-insecure-tls]
