runtime-endpoint: unix:///run/containerd/containerd.sock
# The default of two seconds is too short for a busy node.
timeout: 30
