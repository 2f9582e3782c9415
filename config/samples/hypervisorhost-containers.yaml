# A host whose machines are containers, for hosts without KVM, CI and quick trials. docs/concepts/machine-types.md lists the differences.
apiVersion: seedbed.dev/v1alpha1
kind: HypervisorHost
metadata:
  name: containers
spec:
  libvirt:
    uri: lxc:///system
    domainType: lxc
    storagePool: seedbed
  nodeAddressRange: 10.80.0.0/16
