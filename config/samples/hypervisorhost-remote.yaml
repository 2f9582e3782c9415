# A remote host that the operator connects to over TLS. The storage pool must exist. The operator needs a client certificate and a route to the
# addresses in nodeAddressRange.
apiVersion: seedbed.dev/v1alpha1
kind: HypervisorHost
metadata: {name: rack-1}
spec:
  libvirt:
    uri: qemu+tls://rack-1.example.com/system
    domainType: kvm
    storagePool: seedbed
    routed: {interface: eth0}
  nodeAddressRange: 10.80.0.0/16
  reservedMemory: 8Gi
  memoryOvercommitPercent: 100
  diskOvercommitPercent: 200
  timingProfile: Standard
  orphanPolicy: Keep
  orphanGracePeriodSeconds: 7200
