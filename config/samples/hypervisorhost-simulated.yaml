# A simulated host, for experiments with many clusters and for measurements. It exists only in the memory of seedbed-simulator and runs no
# guests. docs/contributing/simulated-hosts.md describes its limits.
apiVersion: seedbed.dev/v1alpha1
kind: HypervisorHost
metadata: {name: rehearsal}
spec:
  simulated:
    socket: /run/seedbed/simulator.sock
    cpus: 64
    memory: 256Gi
    storage: 4Ti
    durations:
      boot: 4s
      apiServer: 6s
      init: 5s
      join: 4s
      nodeReady: 3s
      dns: 5s
  nodeAddressRange: 127.96.0.0/12
